import { afterEach, expect, it, vi } from 'vitest';
import { type Command, formatCommand, grep, helm, kubectl, kubectlConfig, plugin } from './command.ts';

const NONE = { kubectl: [], config: [], helm: [] };
const PROD = {
  kubectl: ['--kubeconfig', 'k', '--context', 'prod'],
  config: ['--kubeconfig', 'k'],
  helm: ['--kube-context', 'prod'],
};
const format = (command: Command) => formatCommand(command, NONE);

afterEach(() => vi.restoreAllMocks());

it('makes one word of each value, and prints the literal words as they are', () => {
  expect(format(plugin`policy allow ${'a; b'} ${['/bin/ls', '$(id)']} ${[]} ${''} > out.txt`)).toBe(
    `kubectl runtime-enforcer policy allow 'a; b' /bin/ls '$(id)' '' > out.txt`,
  );
});

it('quotes a word as a whole if a value is a part of it', () => {
  expect(format(kubectl`get ${'pod'}/${'web'} --selector=${'a b'}`.with('-o', '{x}'))).toBe(
    `kubectl get pod/web '--selector=a b' -o '{x}'`,
  );
});

it.each([
  [plugin`doctor`, 'kubectl runtime-enforcer --kubeconfig k --context prod doctor'],
  [plugin`workloads -A`.short(), 'workloads -A --kubeconfig k --context prod'],
  [kubectl`get pods`.short(), 'kubectl get pods --kubeconfig k --context prod'],
  [kubectlConfig`view`, 'kubectl --kubeconfig k config view'],
  [helm`list`, 'helm --kube-context prod list'],
  [kubectl`logs a | ${grep`invalid`}`, 'kubectl --kubeconfig k --context prod logs a | grep invalid'],
  [helm`list`.and(helm`status`), 'helm --kube-context prod list && helm --kube-context prod status'],
])('selects the cluster in each program of a command line: %#', (command, expected) => {
  expect(formatCommand(command, PROD)).toBe(expected);
});

it('prints for PowerShell on Windows', () => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  expect(format(kubectl`get ${'a,b'}`.and(kubectl`logs a | ${grep`invalid`}`))).toBe(
    `kubectl get 'a,b'; if ($?) { kubectl logs a | Select-String invalid }`,
  );
});
