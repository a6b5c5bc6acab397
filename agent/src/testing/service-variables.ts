const NAMES = ['CHECKOUT', 'AUTH', 'TOKEN_STORE', 'INVENTORY', 'KEYCLOAK'];

/** The variables that the kubelet adds for so many Services of one port. */
export function serviceVariables(count: number): string[] {
  return Array.from({ length: count }, (_, index) => {
    const name = `${NAMES[index % NAMES.length]}_${index}`;
    const address = `10.96.${index >> 8}.${index & 255}`;
    return [
      `${name}_SERVICE_HOST=${address}`,
      `${name}_SERVICE_PORT=8080`,
      `${name}_PORT=tcp://${address}:8080`,
      `${name}_PORT_8080_TCP=tcp://${address}:8080`,
      `${name}_PORT_8080_TCP_PROTO=tcp`,
      `${name}_PORT_8080_TCP_PORT=8080`,
      `${name}_PORT_8080_TCP_ADDR=${address}`,
    ];
  }).flat();
}
