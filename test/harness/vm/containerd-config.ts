import { PAUSE_IMAGE } from '../images/names.ts';

/** An emulated guest on a busy host exceeds containerd's defaults of 2 s per request and 5 s for registration. */
const NRI_TIMEOUT_SECONDS = 30;
/** After a restart, containerd leaves a container out of NRI's list if its shim does not report the state within 2 s. */
const TIMEOUTS = `
[timeouts]
  'io.containerd.timeout.task.state' = '30s'
`;

export interface ContainerdOptions {
  /**
   * Starts containerd with the test images and the handlers `runc` and `crun`, and waits until it responds. Its files
   * are `/run/guest/containerd.toml`, `/run/containerd.pid` and `/var/log/containerd.log`.
   */
  containerd?: boolean;
  /** Selects containerd, runc and crun of Debian trixie. The default is containerd 2 of Debian forky. */
  containerdVersion?: '1.7';
  /** Runs systemd as process 1, and containerd as `containerd.service` with the systemd cgroup driver. amd64 only. */
  init?: 'systemd';
  /**
   * Loads the disk's SELinux policy and enforces it, and has containerd label containers. Needs `selinux` in the boot
   * option `lsm=`, and works only with containerd 2 and without systemd.
   */
  selinux?: true;
}

/**
 * The guest's containerd.toml. Without `containerd` it has no NRI table: a test that starts containerd adds its own.
 *
 * @param baseSpec the path of an OCI spec from which each container of runc is derived
 */
export function createContainerdConfig(options: ContainerdOptions, baseSpec?: string): string {
  const isVersion1 = options.containerdVersion === '1.7';
  const cri = isVersion1 ? "plugins.'io.containerd.grpc.v1.cri'" : "plugins.'io.containerd.cri.v1.runtime'";
  const header = isVersion1
    ? `version = 2

[${cri}]
  sandbox_image = '${PAUSE_IMAGE}'

[${cri}.cni]
  bin_dir = '/usr/lib/cni'
`
    : `version = 3

[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = '${PAUSE_IMAGE}'
`;
  const selinux = options.selinux === true ? `\n[${cri}]\n  enable_selinux = true\n` : '';
  const spec = baseSpec === undefined ? '' : `\n  base_runtime_spec = '${baseSpec}'`;
  const handlers = `
[${cri}.containerd]
  default_runtime_name = 'runc'

[${cri}.containerd.runtimes.runc]
  runtime_type = 'io.containerd.runc.v2'${spec}

[${cri}.containerd.runtimes.runc.options]
  SystemdCgroup = ${options.init === 'systemd'}

[${cri}.containerd.runtimes.crun]
  runtime_type = 'io.containerd.runc.v2'

[${cri}.containerd.runtimes.crun.options]
  BinaryName = '/usr/bin/crun'
  SystemdCgroup = ${options.init === 'systemd'}
`;
  const nri = `
[plugins.'io.containerd.nri.v1.nri']
  disable = false
  plugin_registration_timeout = '${NRI_TIMEOUT_SECONDS}s'
  plugin_request_timeout = '${NRI_TIMEOUT_SECONDS}s'
`;
  return header + TIMEOUTS + selinux + handlers + (options.containerd === true ? nri : '');
}
