// A shop's gateway: it knows its customers by a cookie, and names them to Dibs. On request, it loses answers.
import { createServer, request as send } from 'node:http';

export async function gateway(server) {
  const claims = [],
    faults = [];
  const proxy = createServer((request, response) => {
    const isClaim = request.method === 'POST' && request.url.endsWith('/claims');
    if (isClaim) claims.push(request.headers['idempotency-key']);
    const fault = isClaim ? faults.shift() : undefined;
    const user = /\buser=(\w+)/.exec(request.headers.cookie)?.[1];
    const headers = { ...request.headers };
    delete headers['x-user'];
    const forwarded = send(
      new URL(request.url, server.url),
      { method: request.method, headers: { ...headers, ...(user && { 'x-user': user }) } },
      (answer) => {
        // The claim has been decided, but the customer does not know it.
        if (fault === 'lost') return answer.resume().on('end', () => request.socket.destroy());
        if (fault)
          return answer
            .resume()
            .on('end', () => response.writeHead(fault, { 'Retry-After': '1' }).end('<h1>Gateway</h1>'));
        response.writeHead(answer.statusCode, answer.headers);
        answer.pipe(response);
      },
    );
    request.pipe(forwarded);
  });
  await new Promise((resolve) => {
    proxy.listen(0, '127.0.0.1', resolve);
  });
  return {
    url: `http://127.0.0.1:${proxy.address().port}`,
    // Keys of all claims, and what happens to the next ones: `lost`, or the status of an error page.
    claims,
    faults,
    stop() {
      proxy.close();
      proxy.closeAllConnections();
    },
  };
}
