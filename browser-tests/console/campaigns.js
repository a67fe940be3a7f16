// The list of events, and what people do with one: publish, share, rehearse, add codes, change, draw.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { equal, inspect, open, serve, test } from './kit.js';
import { amend, create, enterQuantity, inspectBoth, lacks, see } from './staff-kit.js';

const KEY = '0123456789abcdef';
const LATER = '2099-08-03T01:00:00Z';

const folder = mkdtempSync(join(tmpdir(), 'dibs-campaigns-'));
const server = await serve(['--user-header', 'X-User-Id']);
const at = (address) => `${server.url}/console/${address}`;
const seen = (page, text) => page.getByText(text).first().waitFor();
const press = (page, name) => page.getByRole('button', { name, exact: true }).click();
const decode = async (file) => (await promisify(execFile)('zbarimg', ['--quiet', '--raw', file])).stdout.trim();

// Presses a button, and the one with the same name in its dialog.
async function act(page, name, inDialog) {
  await press(page, name);
  const dialog = page.getByRole('dialog');
  await dialog.waitFor();
  await inDialog?.(dialog);
  await press(dialog, name);
  await dialog.waitFor({ state: 'detached' });
}

async function addPicture(page) {
  const body = await page.screenshot();
  return (await (await fetch(`${server.url}/v1/pictures`, { method: 'POST', body })).json()).id;
}

for (const size of ['desk', 'phone']) {
  await test(`a draft is published, and its link is copied and scanned (${size})`, async () => {
    const id = `latte-${size}`;
    const link = `${server.url}${size === 'desk' ? '/shop' : ''}/e/${id}`;
    await server.api('campaigns', { id, title: `딸기 <b>위크</b> ${size}`, stock: 500, opens_at: LATER, draft: true });
    const page = await open(at('campaigns'), { size, theme: size === 'desk' ? 'light' : 'dark' });
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await inspect(page, `campaigns-${size}`);
    const offer = { benefit: '딸기 라떼 1잔 무료', shop: '모퉁이커피', conditions: ['매장 전용'] };
    const ofDesk = size === 'desk' && { url: link, picture: await addPicture(page) };
    await server.api(`campaigns/${id}/page`, { ...offer, ...ofDesk }, 'PUT');
    await page.getByRole('link', { name: `딸기 <b>위크</b> ${size}`, exact: true }).click();
    await press(page, '공유');
    await seen(page, '아직 열리는 링크가 없습니다');
    await act(page, '게시', (dialog) => seen(dialog, '2099년 8월 3일(월) 오전 10시에 열립니다.'));
    await page.getByRole('heading', { name: '게시했습니다' }).waitFor();
    if (size === 'phone') {
      await seen(page, '이벤트 링크가 아직 없습니다');
      await inspect(page, 'campaign-no-address');
      await press(page, '주소 입력');
      await page.getByLabel('이벤트 페이지 주소').fill(server.url);
      await press(page, '주소 저장');
      await seen(page, '콘솔과 같은 주소입니다');
    }
    await inspect(page, `campaign-published-${size}`);

    await press(page, '링크 복사');
    await page.getByRole('button', { name: '복사했습니다' }).waitFor();
    equal(await page.evaluate(() => navigator.clipboard.readText()), link);
    await page.screenshot({ path: join(folder, 'screen.png'), fullPage: true });
    equal(await decode(join(folder, 'screen.png')), link, 'the QR code on the screen');
    const [file] = await Promise.all([page.waitForEvent('download'), press(page, '이미지 내려받기')]);
    await file.saveAs(join(folder, file.suggestedFilename()));
    equal(await decode(join(folder, `${id}-qr.png`)), link, 'the QR code in the download');

    const source = await (await fetch(`${server.url}/e/${id}`)).text();
    for (const tag of ['title', 'description']) {
      const [, content] = new RegExp(`og:${tag}" content="([^"]*)`).exec(source);
      await page.getByText(content.replaceAll('&lt;', '<').replaceAll('&gt;', '>'), { exact: true }).waitFor();
    }
    await lacks(page, '고객 명단');
    await press(page, '개인 링크 관리');
    await page.reload();
    await see(page, '링크로 한 번, 로그인해서 또 한 번');
    await page.getByRole('heading', { name: '개인 링크' }).waitFor();
    await press(page, '개요');
    await see(page, size === 'desk' ? '링크가 이 이벤트로 연결되지 않습니다' : '점검을 통과했습니다');
    await lacks(page, '디스크');
    await page.getByText('개발팀용 점검 내역').click();
    await see(page.locator('.checks'), 'no_backup');
    await inspect(page, `campaign-${size}`);
    await page.finish();
  });

  await test(`an opening is rehearsed (${size})`, async () => {
    await server.api('campaigns', { id: `trial-${size}`, stock: 100, opens_at: LATER });
    const page = await open(at(`campaigns#campaign=trial-${size}`), { size });
    // A smaller crowd keeps the test short.
    await page.route('**/rehearsal', (route) =>
      route.continue({ postData: { ...route.request().postDataJSON(), users: 2000 } }),
    );
    await press(page, '리허설 시작');
    await seen(page, '리허설을 통과했습니다');
    await seen(page, '2,000명 모두');
    await seen(page, '매크로 1,000개가 쿠폰 100장을 받았습니다. 사람과 확률이 같다면 평균 33장입니다.');
    await seen(page, '매크로가 사람보다 먼저 받아 갑니다');
    await inspect(page, `campaign-rehearsed-${size}`);
    equal((await server.api(`campaigns/trial-${size}`)).won, 0);
    await page.finish();
  });

  await test(`partner codes are shown before they are imported, and publishing needs them (${size})`, async () => {
    const id = `partner-${size}`;
    await server.api('campaigns', { id, title: '제휴 쿠폰', stock: 3, imported_codes: true, draft: true });
    // No two events may have the same code.
    const [one, two, three] = [1, 2, 3].map((number) => `${size}-100${number}`);
    const codes = async () => (await server.api(`campaigns/${id}/codes`)).codes;
    const page = await open(at(`campaigns#campaign=${id}`), { size, ignore: /422/ });
    const dialog = page.getByRole('dialog');
    await press(page, '게시');
    await press(dialog, '게시');
    await seen(dialog, '쿠폰 번호가 3개 부족합니다');
    await press(dialog, '돌아가기');

    await see(page, '개요 탭에서 등록해 주세요');
    await page.getByLabel('붙여 넣기').fill('A-1001\n1.23457E+15');
    await press(page, '번호 확인');
    await seen(page, '2행 ‘1.23457E+15’: 엑셀이 바꾼 값으로 보입니다');
    await page.getByLabel('붙여 넣기').fill(`PIN\n${one}\n${two}\n${two}\nTotal`);
    await press(page, '번호 확인');
    await seen(page, '확인할 것이 2가지');
    await inspect(page, `campaign-doubts-${size}`);
    await press(page.getByRole('group', { name: '1행 ‘PIN’' }), '빼기');
    await seen(page, '확인할 것이 1가지');
    await press(page.getByRole('group', { name: '5행 ‘Total’' }), '빼기');
    for (const text of [
      '번호 2개를 등록하시겠습니까',
      '1행 ‘PIN’: 직접 뺌',
      `4행 ‘${two}’: 중복`,
      '5행 ‘Total’: 직접 뺌',
    ]) {
      await seen(dialog, text);
    }
    await inspect(page, `campaign-codes-${size}`);
    equal(await codes(), [], 'before the answer');
    await press(dialog, '번호 등록');
    await seen(page, '번호 2개를 등록했습니다.');

    const buffer = Buffer.from(`가\t나\t금액\nX-7001\t${two}\t5,000\nX-7002\t${three}\t5,000\n`);
    await page.getByLabel('번호 파일').setInputFiles({ name: '번호.csv', mimeType: 'text/csv', buffer });
    await press(page, '번호 확인');
    await press(page, '탭');
    await press(page, '2열 나');
    await press(dialog, '번호 등록');
    await seen(page, '번호 1개를 등록했습니다. 1개는 이미 등록한 번호입니다.');
    equal(await codes(), [one, two, three]);
    await act(page, '게시');
    await seen(page, '진행 중');
    await page.finish();
  });
}

await test('a draft is published, paused, resumed, restocked and ended, each after one question', async () => {
  await server.api('campaigns', { id: 'dawn', title: 'Dawn', stock: 20, draft: true, labels: ['autumn'] });
  const page = await open(at('campaigns'), { lang: 'en', theme: 'dark', ignore: /412/ });
  const now = () => server.api('campaigns/dawn');
  await page.getByRole('button', { name: /Publish.*Dawn/ }).click();
  await page.getByRole('dialog').waitFor();
  await page.keyboard.press('Escape');
  equal((await now()).state, 'draft', 'the answer was no');
  await page.getByRole('link', { name: 'Dawn', exact: true }).click();
  await act(page, 'Publish');
  equal((await now()).state, 'open');
  await press(page, 'Emergency');
  await act(page, 'Pause', () => inspect(page, 'campaign-pause'));
  equal((await now()).state, 'paused');
  await act(page, 'Resume');
  equal((await now()).state, 'open');
  await server.api('campaigns/dawn/page', { generated_description: { text: '선착순 20명', zone: 'UTC' } }, 'PUT');
  await press(page, 'Overview');
  await press(await enterQuantity(page, 'Total', 25), 'Change quantity');
  await seen(page, 'of 25');
  equal((await now()).stock, 25);
  equal((await server.api('campaigns/dawn/page')).generated_description.text.ko, '선착순 25명 · 1인 1장');
  await enterQuantity(page, 'Total', 30);
  await server.api('campaigns/dawn/restock', { units: 10 });
  await press(page.getByRole('dialog'), 'Change quantity');
  await seen(page.getByRole('dialog'), 'the event was changed elsewhere');
  await page.keyboard.press('Escape');
  equal((await now()).stock, 35);
  await press(page, 'Emergency');
  await act(page, 'End event');
  equal((await now()).state, 'closed');
  await page.getByRole('button', { name: 'End event' }).waitFor({ state: 'detached' });
  await inspect(page, 'campaign-ended');
  await press(page, 'Overview');
  await page.getByRole('link', { name: 'autumn' }).click();
  await page.getByRole('link', { name: /Results.*Dawn/ }).waitFor();
  await page.finish();
});

await test('a draft whose end has passed is not published, and the dialog says why', async () => {
  const times = { opens_at: '2020-01-01T00:00:00Z', closes_at: '2020-01-02T00:00:00Z' };
  await server.api('campaigns', { id: 'stale', stock: 3, hold_seconds: 600, draft: true, ...times });
  const page = await open(at('campaigns#campaign=stale'), { ignore: /422/ });
  await seen(page, '이미 지나서 아무도 받을 수 없습니다');
  await press(page, '게시');
  await press(page.getByRole('dialog'), '게시');
  await seen(page, '종료 시각이 이미 지났습니다');
  await press(page, '돌아가기');
  equal((await server.api('campaigns/stale')).state, 'draft');

  await server.api('campaigns/stale/change', { opens_at: LATER, closes_at: '2099-09-01T00:00:00Z' });
  await press(page, '게시');
  await seen(page.getByRole('dialog'), '결제 페이지 주소가 없어');
  await page.finish();
});

await test('Change raises one store in one round, or only the total that they share', async () => {
  await server.api('campaigns', {
    id: 'stores',
    title: '매장별 쿠폰',
    // The limits have room for 28.
    stock: 20,
    rounds: { every_seconds: 86_400, count: 7 },
    choices: { store: ['seongsu', 'pangyo'] },
    limits: [
      { per: ['round', 'store'], max: 2 },
      { per: ['user', 'round'], max: 1 },
    ],
  });
  await server.api(
    'campaigns/stores/page',
    { names: { store: '매장', pangyo: '판교점' }, description: '직접 쓴 설명' },
    'PUT',
  );
  const limits = async () =>
    (await server.api('campaigns/stores/results?rows=values&round=1')).quantities.rows.map(({ quantity }) => quantity);
  const page = await open(at('campaigns#campaign=stores&rows=values&round=1'), { size: 'phone' });
  const dialog = await enterQuantity(page, '판교점', 7);
  await seen(dialog, '2 → 7');
  await inspect(page, 'campaign-restock');
  await press(dialog, '수량 변경');
  await seen(page.getByRole('row', { name: '판교점' }).locator('.left'), '7');
  equal([await limits(), (await server.api('campaigns/stores')).stock], [[2, 7], 20]);
  await inspect(page, 'campaign-stock');
  await press(page, '변경 내역');
  await seen(page, /수량 변경 · .*일 · 판교점 · 2 → 7/);
  await press(page, '개요');
  await press(await enterQuantity(page, '전체', 28), '수량 변경');
  await seen(page, '/ 28장');
  equal([await limits(), (await server.api('campaigns/stores')).stock], [[2, 7], 28]);
  equal((await server.api('campaigns/stores/page')).description, '직접 쓴 설명');
  await page.finish();
});

await test('an event whose round is sold out shows its next round, and can be paused', async () => {
  const rounds = { at: ['2020-01-01T00:00:00Z', LATER] };
  await server.api('campaigns', { id: 'daily', stock: 2, rounds, limits: [{ per: ['round'], max: 1 }] });
  await fetch(`${server.url}/v1/campaigns/daily/claims`, {
    method: 'POST',
    headers: { 'x-user-id': 'kim' },
    body: '{}',
  });
  const next = '2099년 8월 3일(월) 오전 10시';
  const page = await open(at('campaigns#find=daily'));
  for (const text of ['1월 1일(수) 오전 9시 소진', `다음 오픈: ${next}`, '일시정지'])
    await seen(page.getByRole('table'), text);
  await page.getByRole('link', { name: 'daily', exact: true }).click();
  await press(page, '긴급 조치');
  await seen(page, next);
  await act(page, '일시정지');
  equal((await server.api('campaigns/daily')).state, 'paused');
  await page.finish();
});

await test('after a restore, resuming asks how many coupons stay unsold', async () => {
  await server.api('campaigns', { id: 'restored', stock: 20 });
  const json = { ...(await server.api('campaigns/restored/pause', {})), may_be_missing: 7 };
  const page = await open(at('campaigns#campaign=restored&tab=history'));
  let sent;
  // The tests of the API restore a real backup.
  await page.route('**/v1/campaigns/restored', (route) => route.fulfill({ json }));
  await page.route('**/resume', (route) => {
    sent = route.request().postDataJSON();
    return route.fulfill({ json });
  });
  await act(page, '다시 열기', (dialog) => dialog.getByLabel('남겨 둘 수량').fill('4'));
  equal(sent, { missing_wins: 4 });
  const changes = [{ at: LATER, change: 'set_aside', api_key: 'take-over' }];
  await page.route('**/changes', (route) => route.fulfill({ json: { changes } }));
  await page.reload();
  await seen(page, '백업 복원');
  await page.finish();
});

await test('a draw is decided with the public random number', async () => {
  const signature = 'b44679b9a59af2ec876b1a6b1ad52ea9b1615fc3982b19576350f93447cb1125e342b73a8dd2bacbe47e4b6b63ed5e39';
  const draw = { draw_seconds: 1, opens_at: '2023-08-23T15:59:12Z' };
  await server.api('campaigns', { id: 'due', title: '추첨 쿠폰', stock: 2, ...draw });
  const page = await open(at('campaigns'), { size: 'phone', ignore: /422/ });
  await page.getByRole('link', { name: /^추첨 ?: 추첨 쿠폰/ }).click();
  await seen(page, 'drand는 몇 초마다 새 난수를 공개하는');
  for (const [text, refusal] of [
    ['f'.repeat(96), '이 추첨의 값이 아닙니다'],
    ['오늘 점심은 김치찌개로 하겠습니다', '서명이 없어 추첨하지 않았습니다'],
  ]) {
    await page.getByLabel('추첨 값').fill(text);
    await press(page, '추첨하기');
    await seen(page, refusal);
  }
  equal((await server.api('campaigns/due')).draw.state, 'due');
  await inspect(page, 'campaign-draw');
  await page.getByLabel('추첨 값').fill(JSON.stringify({ round: 1000, signature }));
  await press(page, '추첨하기');
  await seen(page, '추첨을 마쳤습니다. drand의 서명을 검증했습니다');
  const { seed } = (await server.api('campaigns/due')).draw;
  equal(seed, 'fe290beca10872ef2fb164d2aa4442de4566183ec51c56ff3cd603d930e54fdd');
  await page.finish();
});

await test('a draw without verification says what is lost, and asks first', async () => {
  const own = await serve();
  const seed = 'the closing price was 2,718.28';
  await own.api('campaigns', {
    id: 'own',
    title: '운동화',
    stock: 2,
    draw_seconds: 1,
    opens_at: '2023-08-23T15:59:12Z',
  });
  const page = await open(`${own.url}/console/campaigns#campaign=own`, { ignore: /422/ });
  const dialog = page.getByRole('dialog');
  await page.getByText('서명을 구할 수 없을 때').click();
  await inspectBoth(page, 'draw-due');
  await press(page, 'English');
  await page.getByText('If you cannot get the signature').click();
  await press(page, 'Draw without verification');
  await seen(dialog, 'This is final');
  await dialog.getByLabel('Your own value').fill(seed);
  await inspect(page, 'draw-unverified-en');
  await press(dialog, 'Close');
  const { draw: due } = await own.api('campaigns/own');
  equal(due.state, 'due');
  await press(page, '한국어');
  await page.getByText('서명을 구할 수 없을 때').click();
  await act(page, '검증 없이 추첨', async () => {
    await seen(dialog, '증명할 수 없게 됩니다');
    await dialog.getByLabel('직접 정한 추첨 값').fill('short');
    await press(dialog, '검증 없이 추첨');
    await seen(dialog, '16~128자로 입력해 주세요');
    await inspect(page, 'draw-unverified-ko');
    await dialog.getByLabel('직접 정한 추첨 값').fill(seed);
    // A long list is still due in the answer.
    await amend(page, '**/own/draw', { draw: due });
  });
  await seen(page.getByRole('main'), '추첨 값은 검증되지 않았습니다');
  await page.locator('#say', { hasText: '추첨을 마쳤습니다' }).waitFor({ state: 'attached' });
  const { draw } = await own.api('campaigns/own');
  equal([draw.seed, draw.verification], [seed, 'not_verified']);
  await page.finish();
  await own.stop();
});

await test('many events are found by name and state', async () => {
  const add = (_, n) => server.api('campaigns', { id: `many-${n}`, stock: 1, opens_at: LATER, draft: n === 110 });
  await Promise.all(Array.from({ length: 120 }, add));
  const page = await open(at('campaigns'));
  const hasRows = (n) => page.waitForFunction((n) => document.querySelectorAll('tbody tr').length === n, n);
  await hasRows(50);
  await press(page, '더 보기');
  await hasRows(100);
  await page.getByRole('searchbox').fill('many-11');
  await page.keyboard.press('Enter');
  await hasRows(11);
  await press(page, '임시 저장 1');
  await hasRows(1);
  await page.finish();
});

await test('old events are counted, and found by name', async () => {
  await server.api('campaigns', { id: 'may', title: 'May sale', stock: 1 });
  const page = await open(at('campaigns'), { lang: 'en', size: 'phone' });
  // The answer of a month later. The tests of the API have campaigns that are really old.
  const json = { matching: 0, older: 1, states: {}, campaigns: [] };
  await page.route(/overview\?.*find=(&|$)/, (route) => route.fulfill({ json }));
  await page.reload();
  await seen(page, 'ended 30 days ago or earlier: 1.');
  await inspect(page, 'campaigns-old');
  await page.getByRole('searchbox').fill('may');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'May sale', exact: true }).waitFor();
  await page.finish();
});

await test('a login opens no event, until staff open it on Share', async () => {
  await create(server, { id: 'shut', stock: 1, customers_claim: false }, { url: `${server.url}/e/shut` });
  const claim = () =>
    fetch(`${server.url}/v1/campaigns/shut/claims`, { method: 'POST', headers: { 'X-User-Id': 'kim' } });
  const page = await open(`${server.url}/console/campaigns#campaign=shut&published`);
  await press(page, '이벤트 페이지 열기');
  equal([await page.locator('#link').count(), (await claim()).status], [0, 403]);
  await press(page.getByRole('dialog'), '이벤트 페이지 열기');
  await page.locator('#link').waitFor();
  equal((await claim()).status, 201);
  await page.finish();
});

await server.stop();
rmSync(folder, { recursive: true });

await test('a viewer sees only failed checks, in plain words, and changes nothing', async () => {
  const guarded = await serve([], KEY);
  await guarded.api('campaigns', { id: 'summer', title: '여름 쿠폰', stock: 10, opens_at: LATER });
  const { key } = await guarded.api('api-keys', { name: 'viewer', role: 'viewer' });
  const page = await open(`${guarded.url}/console/campaigns`);
  const changes = () =>
    page
      .getByRole('main')
      .getByText(/^(새 이벤트|내용 수정|변경$|직접 발급|긴급 조치|리허설 시작)/)
      .count();
  await page.getByLabel('API 키', { exact: true }).fill(key);
  await press(page, '로그인');
  const event = page.getByRole('link', { name: '여름 쿠폰', exact: true });
  await event.waitFor();
  equal(await changes(), 0, 'in the list');
  await event.click();
  await seen(page, '점검을 통과했습니다');
  equal(await changes(), 0);
  const disk = { kind: 'disk', severity: 'critical', message: 'EIO', fix: '', value: {} };
  await amend(page, '**/checks', { findings: [disk] });
  await page.reload();
  await see(page, '쿠폰 발급이 멈춥니다. 개발팀에 전달해 주세요');
  equal(await page.getByText('EIO').count(), 0);
  await page.finish();
  await guarded.stop();
});

await test('a server without a login offers no common link, and its checks ask for none', async () => {
  for (const flag of ['', '--links-only']) {
    const shop = await serve(flag ? [flag] : []);
    await create(shop, { id: 'gift', stock: 1 }, { benefit: '커피', url: `${shop.url}/e/gift` });
    const page = await open(`${shop.url}/console/campaigns#campaign=gift&published`);
    await see(page, '게시했습니다');
    const ways = [page.locator('.qr, #link'), page.getByRole('heading', { name: '개인 링크' })];
    equal(await Promise.all(ways.map((way) => way.count())), [0, 1], flag);
    await press(page, '개요');
    await see(page, '점검을 통과했습니다');
    await page.finish();
    await shop.stop();
  }
});
