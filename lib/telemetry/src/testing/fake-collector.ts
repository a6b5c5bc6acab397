import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { SecureContextOptions } from 'node:tls';
import { gunzipSync } from 'node:zlib';
import type { OtlpProtocol } from '../otlp-options.ts';

/** A flag for compression and the length precede each gRPC message. */
const FRAME_BYTES = 5;

export interface ReceivedRequest {
  readonly path: string | undefined;
  readonly headers: http.IncomingHttpHeaders;
  /** The uncompressed message, one character per byte. */
  readonly text: string;
  readonly recordIds: readonly string[];
  readonly atMs: number;
}

/** `status` is an HTTP status or a gRPC code; the default is success. `cut` closes the connection. */
export type Answer =
  | {
      readonly status?: number;
      readonly headers?: Readonly<Record<string, string>>;
      readonly body?: Uint8Array;
    }
  | 'cut';

/** Starts an OTLP server on the loopback interface that reads each request completely, and then answers it. */
export async function startFakeCollector(
  protocol: OtlpProtocol,
  decide: (request: ReceivedRequest, index: number) => Answer,
  tls?: SecureContextOptions,
) {
  const requests: ReceivedRequest[] = [];
  const sockets: Socket[] = [];
  const cut = (): void => {
    for (const socket of sockets.splice(0)) socket.destroy();
  };
  const receive = (path: string | undefined, headers: http.IncomingHttpHeaders, message: Buffer): Answer => {
    const isCompressed = (headers['content-encoding'] ?? headers['grpc-encoding']) === 'gzip';
    const text = (isCompressed ? gunzipSync(message) : message).toString('latin1');
    const recordIds = text.match(/(?<=log\.record\.uid.{4})[\da-f-]{36}/gs) ?? [];
    const request = { path, headers, text, recordIds, atMs: performance.now() };
    return decide(request, requests.push(request) - 1);
  };
  const serveHttp = async (request: http.IncomingMessage, response: http.ServerResponse): Promise<void> => {
    const answer = receive(request.url, request.headers, await buffer(request));
    if (answer === 'cut') cut();
    else response.writeHead(answer.status ?? 200, answer.headers).end(answer.body);
  };
  const serveGrpc = async (request: http2.Http2ServerRequest): Promise<void> => {
    const answer = receive(request.url, request.headers, (await buffer(request)).subarray(FRAME_BYTES));
    if (answer === 'cut') cut();
    else answerGrpc(request.stream, answer);
  };
  const onGrpc = (request: http2.Http2ServerRequest): void => void serveGrpc(request);
  const onHttp: http.RequestListener = (request, response) => void serveHttp(request, response);
  const server = {
    grpc: () => (tls ? http2.createSecureServer(tls, onGrpc) : http2.createServer(onGrpc)),
    'http/protobuf': () => (tls ? https.createServer(tls, onHttp) : http.createServer(onHttp)),
  }[protocol]();
  server.on('connection', (socket: Socket) => sockets.push(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    stop(): void {
      cut();
      server.close();
    },
  };
}

function answerGrpc(
  stream: http2.ServerHttp2Stream,
  { status, headers, body }: Exclude<Answer, 'cut'>,
): void {
  const start = { 'content-type': 'application/grpc', ...headers };
  if (status !== undefined) {
    stream.respond({ ...start, 'grpc-status': status }, { endStream: true });
    return;
  }
  const message = Buffer.concat([Buffer.alloc(FRAME_BYTES), body ?? Buffer.alloc(0)]);
  message.writeUInt32BE(message.length - FRAME_BYTES, 1);
  stream.respond(start, { waitForTrailers: true });
  stream
    .removeAllListeners('wantTrailers')
    .once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
  stream.end(message);
}
