import { packagedGoProgram } from '../../../tools/host/conda-package.ts';

export async function cosignBinary(): Promise<string> {
  return await packagedGoProgram('github.com/sigstore/cosign/v3/cmd/cosign', '3.0.4');
}
