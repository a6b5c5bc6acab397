import { playCommand } from './page-player.ts';
import type { WholeCluster } from './whole-cluster.ts';

/**
 * Creates the ServiceAccount `name` in the namespace `default`, and returns a terminal that uses its token. The account
 * has no role until the test binds one.
 */
export async function createPerson(cluster: WholeCluster, name: string): Promise<Pick<WholeCluster, 'user'>> {
  const { user } = cluster;
  const read = (command: string) => playCommand(cluster, { command, expected: [] });
  await read(`kubectl create serviceaccount ${name} -n default`);
  const token = (await read(`kubectl create token ${name} -n default`)).trim();
  const config = JSON.parse(await read('kubectl config view --raw -o json')) as { users: { name: string }[] };
  const users = config.users.map((each) => ({ name: each.name, user: { token } }));
  const kubeconfig = await user.writeKubeconfig(name, { ...config, users });
  const command: typeof user.command = (line, options) =>
    user.command(`export KUBECONFIG=${kubeconfig}; ${line}`, options);
  return { user: { ...user, command } };
}
