import { fieldError, quote, type FieldError, type PathSegment } from './field-error.ts';
import type { Check } from './validators.ts';

/** Length limits of RFC 1123 names in Kubernetes. */
const MAX_SUBDOMAIN_CHARACTERS = 253;
export const MAX_LABEL_CHARACTERS = 63;

const LABEL = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/;
const SUBDOMAIN = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;

const LABEL_RULE =
  'at most 63 lower-case letters, digits and "-", starting and ending with a letter or digit';
const SUBDOMAIN_RULE =
  'lower-case letters, digits, "-" and ".", every part starting and ending with a letter or digit';

/** Whether a name is a DNS label, as the names of containers and namespaces must be. */
export function isDnsLabel(name: string): boolean {
  return name.length <= MAX_LABEL_CHARACTERS && LABEL.test(name);
}

/** Whether a name is a DNS subdomain, as the names of pods, policies and most other objects must be. */
export function isDnsSubdomain(name: string, max = MAX_SUBDOMAIN_CHARACTERS): boolean {
  return name.length <= max && SUBDOMAIN.test(name);
}

/** Validates an object name of at most `max` characters; undefined if it is valid. */
export function objectNameError(
  name: string,
  at: readonly PathSegment[],
  max = MAX_SUBDOMAIN_CHARACTERS,
): FieldError | undefined {
  if (isDnsSubdomain(name, max)) return undefined;
  const message =
    name.length > max
      ? `the name ${quote(name)} has ${name.length} characters`
      : `${quote(name)} is not a name`;
  return fieldError(at, { message, expected: `at most ${max} ${SUBDOMAIN_RULE}` });
}

export function objectName(max = MAX_SUBDOMAIN_CHARACTERS): Check<string> {
  return (input, at, findings) => {
    const error =
      typeof input === 'string'
        ? objectNameError(input, at, max)
        : fieldError(at, { message: 'the name is not text', expected: `at most ${max} ${SUBDOMAIN_RULE}` });
    if (error === undefined) return input as string;
    findings.errors.push(error);
    return null;
  };
}

/** Validates the name of a container or a namespace. */
export const dnsLabel: Check<string> = (input, at, findings) => {
  if (typeof input === 'string' && isDnsLabel(input)) return input;
  const shown = typeof input === 'string' ? quote(input) : 'the value';
  findings.errors.push(fieldError(at, { message: `${shown} is not a DNS label`, expected: LABEL_RULE }));
  return null;
};
