import type { V1ConfigMap } from '@kubernetes/client-node';
import type { Container, PodSpec, Unchecked } from '../../base/kube-types.ts';

/** A container of a manifest, with the objects that it refers to. All of them are untrusted JSON. */
export interface ContainerSource {
  readonly container: Container;
  readonly podSpec: PodSpec;
  readonly configMaps: ReadonlyMap<string, Unchecked<V1ConfigMap>>;
}
