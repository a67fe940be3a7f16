// nginx in front of a server, with the cache and the sign-in route of deploy/nginx.conf.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './customer-kit.js';
import { equal } from './kit.js';

const shipped = (pattern) => pattern.exec(readFileSync(process.env.NGINX_CONF, 'utf8'))[0];

// `user` is signed in for all requests. `login` is the port of the shop's login, which gets `rate` requests a second.
export async function startNginx(server, { user = '', login, rate = 1 }) {
  const folder = mkdtempSync(join(tmpdir(), 'dibs-nginx-'));
  const port = await freePort();
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`);
  const signIn = shipped(/location = \/sign-in[^]+?(?=location \^~)/)
    .replace(/proxy_pass .*/, `proxy_pass http://127.0.0.1:${login};`)
    .replace(/burst=\d+/, `burst=${rate}`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events { worker_connections 1000; }
    http {
      access_log off; ${temporary.join(' ')}
      proxy_cache_path cache keys_zone=dibs:1m;
      ${shipped(/limit_req_zone .*/).replace(/rate=\d+/, `rate=${rate}`)}
      upstream dibs_customers { server ${new URL(server.url).host}; }
      server {
        listen 127.0.0.1:${port};
        server_name shop;
        proxy_set_header Host $http_host;
        proxy_set_header X-User "${user}";
        ${login ? signIn : ''}
        location ^~ /coupons/ { proxy_pass http://dibs_customers/; ${shipped(/location ~ \^\/coupons\/[^}]+}/)} }
      }
    }`,
  );
  const nginx = spawn('/usr/sbin/nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  process.on('exit', () => nginx.kill());
  const url = `http://127.0.0.1:${port}/coupons/`;
  while (!(await fetch(url).catch(() => false))) equal(nginx.exitCode, null, 'exit code of nginx');
  async function stop() {
    nginx.kill();
    await once(nginx, 'exit');
    rmSync(folder, { recursive: true });
  }
  return { url, stop };
}
