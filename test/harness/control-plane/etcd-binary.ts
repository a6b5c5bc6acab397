import { join } from 'node:path';
import { debianRoot } from '../../../tools/host/debian-root.ts';

const ETCD = { kind: 'etcd', title: 'etcd', packages: ['etcd-server', 'etcd-client'] };

export interface Etcd {
  readonly server: string;
  /** `etcdctl` */
  readonly client: string;
  /** `etcdutl`, which etcd 3.4 lacks */
  readonly utility: string;
}

/**
 * etcd as Debian packages it (statically linked, so any host runs it), unpacked into the cache.
 *
 * @param suite `trixie` has etcd 3.5.16, `bookworm` 3.4.23
 */
export async function etcdBinaries(suite = 'trixie'): Promise<Etcd> {
  const programs = join(await debianRoot({ ...ETCD, suite }), 'usr/bin');
  return {
    server: join(programs, 'etcd'),
    client: join(programs, 'etcdctl'),
    utility: join(programs, 'etcdutl'),
  };
}
