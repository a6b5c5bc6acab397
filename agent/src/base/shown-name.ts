import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';

/** Makes a name that a tenant chose safe to print. Anything but a valid Kubernetes name is quoted and truncated. */
export function shownName(name: string): string {
  return isDnsSubdomain(name) ? name : quote(name);
}
