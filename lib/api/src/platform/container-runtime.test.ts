import { describe, expect, it } from 'vitest';
import {
  hasNriByDefault,
  hasValidator,
  nriSetting,
  parseNodeRuntime,
  validatorSetting,
} from './container-runtime.ts';

describe('the container runtime of a node', () => {
  it.each([
    ['containerd://1.7.24', 'containerd', '1.7.24', false, false],
    ['containerd://v2.0.0-rc.1', 'containerd', '2.0.0-rc.1', true, false],
    ['containerd://2.2.1', 'containerd', '2.2.1', true, true],
    ['containerd://3.0.0', 'containerd', '3.0.0', true, true],
    ['cri-o://1.29.4', 'cri-o', '1.29.4', false, false],
    ['cri-o://1.31.0-dev', 'cri-o', '1.31.0-dev', true, false],
    ['containerd://', 'containerd', undefined, undefined, undefined],
    ['docker://24.0.7', 'docker', '24.0.7', undefined, undefined],
  ])('is parsed from %s', (text, name, version, nri, validator) => {
    const runtime = parseNodeRuntime(text) ?? expect.fail('it is not read');
    expect(runtime).toEqual({ name, version });
    expect([hasNriByDefault(runtime), hasValidator(runtime)]).toEqual([nri, validator]);
  });

  it('is undefined if the node reports none', () => {
    expect(parseNodeRuntime('')).toBeUndefined();
  });

  it('has runtime-specific settings', () => {
    expect(nriSetting({ name: 'cri-o', version: undefined })?.line).toBe('enable_nri = true');
    expect(validatorSetting({ name: 'containerd', version: undefined })?.line).toBe('enable = true');
    expect(nriSetting({ name: 'constructor', version: undefined })).toBeUndefined();
  });
});
