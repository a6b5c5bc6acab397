import { KeyObject, webcrypto } from 'node:crypto';
// @peculiar/x509 needs this polyfill to be loaded first.
import 'reflect-metadata';
import { BasicConstraintsExtension, X509CertificateGenerator } from '@peculiar/x509';
import type { CertifiedKey } from '../authority.ts';

const HOUR_MS = 3_600_000;

export type CompanyAuthorities = Readonly<Record<'root' | 'cluster' | 'sibling', CertifiedKey>>;

/** A company's root, and the two intermediate authorities that it has signed. */
export async function createCompanyAuthorities(): Promise<CompanyAuthorities> {
  const rootKeys = await generateKeys();
  async function sign(name: string, keys: webcrypto.CryptoKeyPair): Promise<CertifiedKey> {
    const certificate = await X509CertificateGenerator.create({
      subject: `CN=${name}`,
      issuer: 'CN=root',
      notBefore: new Date(Date.now() - HOUR_MS),
      publicKey: keys.publicKey,
      signingKey: rootKeys.privateKey,
      extensions: [new BasicConstraintsExtension(true, undefined, true)],
    });
    const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' });
    return { certificate: `${certificate.toString('pem')}\n`, key };
  }
  return {
    root: await sign('root', rootKeys),
    cluster: await sign('cluster', await generateKeys()),
    sibling: await sign('sibling', await generateKeys()),
  };
}

async function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return await webcrypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, true, ['sign', 'verify']);
}
