import { createApplication } from '../../harness/images/application-clients.ts';

/** The images of recipes.ts. */
export const APPLICATIONS = [
  createApplication('pyinstaller', 8101),
  createApplication('jna', 8102),
  createApplication('dotnet', 8103),
  createApplication('rabbitmq', 8104, 'AMQP\0\0\x09\x01'),
  createApplication('valkey', 8105, 'ECHO "valkey serves"\r\nQUIT\r\n'),
  createApplication('npm', 8106),
  createApplication('bundler', 8107),
  createApplication('supervisord', 8108),
  createApplication('permissions', 8109),
] as const;

export type ApplicationName = (typeof APPLICATIONS)[number]['name'];
