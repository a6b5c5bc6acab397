/** kind configures the kubeadm of this version with v1beta3, which the patches of the test assume. */
export const KUBERNETES = '1.34.3';
/** The version of Debian's etcd. kubeadm chooses its flags by the tag. */
export const ETCD_TAG = '3.5.16-0';
export const NODE_IMAGE = 'localhost/kind-node:1';
/** The node image's patches for the pods of the control plane. */
export const PATCHES = '/kind/patches';
/** What kind applies to every cluster. */
export const STORAGE_MANIFEST = '/kind/manifests/default-storage.yaml';
/** The file that the node's OCI hook copies into each container. */
export const HOOK_FILE = '/product_name';
export const CONTROL_PLANE = 'kind-control-plane';
export const WORKER = 'kind-worker';
/** The output directory of `npm run images`, which has the same path on the host and in the guest. */
export const ARCHIVES_VARIABLE = 'RUNTIME_ENFORCER_E2E_ARCHIVES';
/** The line that `npm run images` has printed for kind. */
export const LOAD_VARIABLE = 'RUNTIME_ENFORCER_E2E_LOAD';

/** @param number the last part of the node's address */
export function podNetworkOf(number: string): string {
  return `10.244.${number}.0/24`;
}
