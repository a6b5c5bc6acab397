import { createApiClient } from '@runtime-enforcer/kube/api-client';
import { createPooledConfig } from '@runtime-enforcer/kube/pooled-config';

// Prints the version of the API server. The argument is the text of a kubeconfig.
const pool = createPooledConfig((config) => config.loadFromString(process.argv[2] ?? ''));
const version = await createApiClient(pool).request({ path: '/version' });
await pool.close();
const loaded = Reflect.get(process, 'moduleLoadList') as readonly string[];
process.stdout.write(
  JSON.stringify({ version, hasNodeUndici: loaded.some((name) => name.includes('undici')) }),
);
