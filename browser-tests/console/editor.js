// The editor: a marketer makes, changes and copies events.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import {
  changedRows,
  confirm,
  field,
  fill,
  finish,
  goTo,
  group,
  HOUR,
  openEditor,
  paste,
  pick,
  press,
  refusedAt,
  rulesOf,
  saveDraft,
  showMore,
  shown,
  summary,
  upload,
} from './editor-kit.js';
import './editor-page.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { amend } from './staff-kit.js';

const server = await serve();
const stored = (id, part = '') => server.api(`campaigns/${id}${part}`);
const codesOf = async (id) => (await stored(id, '/codes')).codes;

const folder = join(process.env.EXAMPLES, 'events');
const examples = readdirSync(folder).map((name) => JSON.parse(readFileSync(join(folder, name), 'utf8')));
const createExample = (id) => server.api('campaigns', { ...examples.find((one) => one.id === id), draft: true });

// Noise does not compress, so the file is far larger than the server takes.
async function largePicture(page) {
  const url = await page.evaluate(() => {
    const canvas = Object.assign(document.createElement('canvas'), { width: 1200, height: 800 });
    const pixels = new ImageData(1200, 800);
    pixels.data.forEach((_, i) => (pixels.data[i] = i % 4 === 3 ? 255 : Math.random() * 256));
    canvas.getContext('2d').putImageData(pixels, 0, 0);
    return canvas.toDataURL('image/jpeg', 0.95);
  });
  return Buffer.from(url.split(',')[1], 'base64');
}

await test('a new server offers to create an event, and the form creates it', async () => {
  const page = await open(`${server.url}/console/live`);
  await page.getByRole('link', { name: '새 이벤트' }).click();
  await page.getByRole('link', { name: '한 번 오픈' }).click();
  await fill(page, { '고객이 받는 것': '<b>특가</b>', 수량: 500, 오픈일: '2099-08-03', [HOUR]: '10:00' });
  await shown(page, '받기 버튼이 나오지 않습니다');
  await press(page, '게시하기');
  await shown(page.getByRole('dialog'), '<b>특가</b>');
  await press(page, '더 수정하기');
  equal((await server.api('overview')).matching, 0, 'the answer was no');
  const { id, title, stock, opens_at: opening, state } = await stored(await finish(page));
  equal([title, stock, opening, state], ['<b>특가</b>', 500, '2099-08-03T01:00:00.000Z', 'scheduled']);
  equal(/^once-20990803-\w{4}$/.test(id), true, id);
  equal((await stored(id, '/page')).url, undefined);
  await page.finish();
});

for (const size of ['desk', 'phone']) {
  await test(`a marketer makes a daily event with stores, keeps a draft and publishes it (${size})`, async () => {
    const page = await openEditor(server, '', { size });
    await inspect(page, `editor-kinds-${size}`);
    await page.getByRole('link', { name: /^매일 오픈/ }).click();
    const title = `봄맞이 딸기 위크 ${size}`;
    await fill(page, {
      '고객이 받는 것': '딸기 라떼 1잔 무료',
      '이벤트 이름': title,
      '사용 조건': '매장 주문 시\n레귤러 사이즈',
    });
    await fill(page, { 시작일: '2099-03-09', 종료일: '2099-03-15', '브랜드 색': '#d6284b' });
    await pick(page, '매장');
    await fill(page, { '매장 1 이름': '성수점', '매장 2 이름': '연남점', '매장별 하루 수량': 20 });
    const rules =
      '매일 오전 10시에 오픈해 매장마다 하루 20장, 7일간 280장을 선착순으로 드립니다. 1인 하루 1장까지 받을 수 있습니다.';
    equal((await summary(page))[0], rules);
    await upload(page, '이미지 올리기', 'latte.png', '<svg onload="alert(1)"/>');
    await refusedAt(page, '대표 이미지', '이미지로 읽을 수 없는 파일입니다');
    await upload(page, '이미지 올리기', 'latte.jpg', await largePicture(page));
    await page.getByRole('img', { name: '대표 이미지' }).waitFor();
    await pick(page, '당첨');
    await page.getByRole('heading', { level: 1 }).first().focus();
    await page.evaluate(() => scrollTo(0, 0));
    await inspect(page, `editor-form-${size}`);
    await showMore(page);
    await fill(page, {
      '쇼핑몰 이름': '모퉁이커피',
      '쇼핑몰 주소': 'shop.example',
      '사용 방법': '직원에게 보여 주세요',
    });
    await press(page, '임시 저장');
    await refusedAt(page, '쇼핑몰 주소', 'https://로 시작하는');
    await fill(page, { '쇼핑몰 주소': 'https://shop.example' });
    await saveDraft(page);
    await page.getByRole('link', { name: '종류 고르기' }).click();
    await page.getByRole('link', { name: title }).click();
    equal(await field(page, '매장 2 이름').inputValue(), '연남점');
    await fill(page, { '매장 2 수량': 30 });
    await press(page, '게시하기');
    await page.getByRole('dialog').waitFor();
    await inspect(page, `editor-question-${size}`);
    await press(page, '더 수정하기');
    const id = await finish(page);
    const [campaign, offer] = [await stored(id), await stored(id, '/page')];
    equal([campaign.state, campaign.stock, campaign.rounds.at.length], ['scheduled', 350, 7]);
    equal(campaign.limits[0], { max: { '*': 20, 연남점: 30 }, per: ['store', 'round'] });
    equal(
      [offer.conditions, offer.names, offer.color],
      [['매장 주문 시', '레귤러 사이즈'], { store: { ko: '매장', en: 'Store' } }, '#d6284b'],
    );
    equal(
      offer.generated_description.text.ko,
      '매일 오전 10시 · 하루 선착순 50명 · 1인 하루 1장 · 2099년 3월 15일(일)까지',
    );
    equal((await fetch(`${server.url}/dibs-picture-${offer.picture}`)).headers.get('content-type'), 'image/jpeg');
    await page.finish();
  });
}

await test('unsaved work survives another language and theme, and is not left without a question', async () => {
  await server.api('campaigns', { id: 'look', stock: 1 });
  const look = { shop: '모퉁이커피', color: '#1f5c4a', url: `${server.url}/gifts/e/look` };
  await server.api('campaigns/look/page', look, 'PUT');
  const page = await openEditor(server, '#kind=pay');
  await field(page, '고객이 받는 것').pressSequentially('Half price');
  await showMore(page);
  await press(page, '한도 추가');
  await press(page, '조건 추가');
  await press(page, 'English');
  await press(page, 'Switch between light and dark');
  equal(await field(page, 'What customers get').inputValue(), 'Half price');
  equal(await field(page, 'Brand colour').inputValue(), look.color, 'the look of the latest event');
  const address = await field(page, 'Address of the event page').getAttribute('placeholder');
  equal(address.startsWith(`${server.url}/gifts/e/pay-`), true, address);
  equal((await page.locator('#form').innerText()).match(/[가-힣]|undefined/), null);
  await inspect(page, 'editor-english-dark');
  await page.getByRole('link', { name: 'Kinds of events' }).click();
  await press(page.getByRole('dialog'), 'Keep editing');
  await page.waitForURL(/#kind=pay/);
  equal(await page.locator('[data-unsaved]').getByLabel('What customers get').inputValue(), 'Half price');
  const warned = page.waitForEvent('dialog');
  await page.evaluate(() => void setTimeout(() => location.reload()));
  equal((await warned).type(), 'beforeunload');
  await (await warned).dismiss();
  await page.finish();
});

async function addLimit(page, number, keys, answers = {}) {
  await press(page, '한도 추가');
  const row = group(page, `한도 ${number}`);
  for (const key of keys) await field(row, key).check();
  await fill(row, answers);
  return row;
}

async function addCondition(page, fact, comparison, answers) {
  await press(page, '조건 추가');
  await fill(group(page, '조건 1'), { '고객 정보 항목': fact });
  await field(page, '비교 방법').selectOption({ label: comparison });
  await fill(group(page, '조건 1'), answers);
}

const allowAgain = (page) => field(page, '취소와 재신청').selectOption('쇼핑몰만 취소, 재신청 가능');

// The kind, the answers, and the sentence that they give.
const hardEvents = {
  'coffee-gifts': [
    'daily',
    async (page) => {
      await fill(page, { 시작일: '2030-05-01', 종료일: '2030-05-14', [HOUR]: '07:00' });
      await field(page, '회차마다 여는 시간').pressSequentially('15');
      await pick(page, '매장');
      await paste(page, '매장', 'gangnam\npangyo');
      await press(page, '고를 것 하나 더');
      await fill(page, { '고르는 것의 이름': '상품', '상품 1 이름': 'mug', '상품 2 이름': 'bag' });
      await field(page, '1인 한도 기간').selectOption({ label: '일주일' });
      await fill(page, { '매장·상품별 하루 수량': 20, '전체 수량': 1120, '1인 한도': 5, '한 번에 받는 최대 수량': 2 });
      await addCondition(page, 'stickers', '숫자 범위', { 최소: 17 });
      await allowAgain(page);
    },
    '매일 오전 7시에 매장·상품마다 20장, 1인 일주일에 5장, 대상은 stickers 17 이상',
  ],
  chicken: [
    'daily',
    async (page) => {
      await press(page, '오픈 시각 추가');
      await fill(page, { 시작일: '2030-05-01', 종료일: '2030-05-06', [HOUR]: '17:00', '2번째 오픈': '19:00' });
      await press(page, '쉬는 날 추가');
      await fill(page, { '쉬는 날 1': '2030-05-05' });
      await fill(page, { '회차마다 여는 시간': 1, '회차당 수량': 5000 });
      await field(page, '1인 한도 기간').selectOption({ label: '기간 전체' });
      await pick(page, '직접 입력');
      await fill(page, { '받은 뒤 사용 기간': 1 });
      await field(page, '마지막 날 자정까지 사용').check();
    },
    '매일 오후 5시·오후 7시에 회차당 선착순 5,000장, 1인 기간 중 1장',
  ],
  'city-vouchers': [
    'once',
    async (page) => {
      await pick(page, '날짜 지정');
      await press(page, '회차 추가');
      await fill(page, { '첫 번째 오픈': '2030-05-01T09:00', '2번째 오픈': '2030-05-01T18:00' });
      await fill(page, { '회차당 수량': '', '전체 수량': 3500000, '1인 한도': '', '한 번에 받는 최대 수량': 30 });
      const quota = {
        '그 밖의 고객 정보': 'birth_parity',
        '최대 수량': '',
        '값마다 다른 수량': '1, 1,750,000\n2\t3500000',
      };
      await addLimit(page, 1, ['회차'], quota);
      await field(await addLimit(page, 2, ['한 사람']), '수량 대신 받은 횟수로 세기').check();
      await addCondition(page, 'birth_parity', '다음 값 중 하나', { 값: 'even, odd' });
      await allowAgain(page);
    },
    '2030년 5월 1일(수) 오전 9시부터 2회 오픈, 기간 중 선착순 3,500,000장, 회차당 birth_parity마다 1,750,000~3,500,000장, ' +
      '1인 기간 중 1번, 대상은 birth_parity 값이 even·odd인 고객',
  ],
  trains: [
    'pay',
    async (page) => {
      await fill(page, {
        오픈일: '2030-08-20',
        [HOUR]: '07:00',
        '결제 제한 시간': 60,
        '결제 마감 시각': '2030-08-25T00:00',
      });
      await pick(page, '그 밖의 것');
      await fill(page, { '고르는 것의 이름': 'train' });
      await paste(page, 'train', '101\n103\n105');
      await fill(page, { 'train별 수량': 900, '1인 한도': '', '한 번에 받는 최대 수량': 6, '최대 대기 인원': 200 });
      await addLimit(page, 1, ['한 사람'], { '최대 수량': 12 });
      await addCondition(page, 'guest', '다음 값이 아님', { 값: 'true' });
      await field(page, '결제 서버만 확정 가능').check();
      await allowAgain(page);
    },
    '2030년 8월 20일(화) 오전 7시에 오픈해 train마다 900장, 모두 2,700장을 선착순으로 드립니다. 1인 12장까지 받을 수 있습니다. ' +
      '대상은 guest 값이 true 외인 고객입니다. 2030년 8월 24일(토)까지 결제하면 확정됩니다.',
  ],
  lodging: [
    'daily',
    async (page) => {
      await fill(page, { 시작일: '2030-05-01', 종료일: '2030-05-20', '회차마다 여는 시간': 21 });
      await fill(page, { '하루 수량': '', '전체 수량': 320000 });
      await field(page, '1인 한도 기간').selectOption({ label: '기간 전체' });
      await pick(page, '회차 끝까지');
      await field(page, '쓰지 않고 만료된 쿠폰').selectOption({ label: '누구에게나 다시 발급' });
      await addCondition(page, 'adult', '다음 값 중 하나', { 값: 'true' });
    },
    '매일 오전 10시에 기간 중 선착순 320,000장, 1인 기간 중 1장, 대상은 adult 값이 true인 고객',
  ],
};

await test('the hardest examples are made by answering questions', async () => {
  const page = await openEditor(server, '');
  for (const [id, [kind, answer, sentence]] of Object.entries(hardEvents)) {
    await goTo(page, `kind=${kind}`);
    await showMore(page);
    await fill(page, { '고객이 받는 것': id, '이벤트 ID': `own-${id}` });
    await pick(page, '기한 없음');
    await answer(page);
    await saveDraft(page);
    equal(rulesOf(await stored(`own-${id}`)), rulesOf(await createExample(id)), id);
    equal((await summary(page))[0], sentence);
  }
  await page.finish();
});

await test('each example is saved without a change, and its copy has the same rules', async () => {
  const page = await openEditor(server, '');
  const odd = {
    id: 'odd',
    stock: 99,
    opens_at: '2030-01-01T00:00:30Z',
    code_pattern: 'X-########',
    valid_days: 9,
    remind_days: 0,
    rounds: { every_seconds: 90, periods: { week: 3, part: [1, 5] } },
    choices: { size: ['1', '2'], store: ['a, 1', 'b'] },
    limits: [
      { per: ['size', 'store'], max: { 1: { b: 2, '*': 1 }, 2: 5 } },
      { per: ['user', 'week'], max: 1 },
    ],
    require: { grade: ['a,b'], age: { min: 0, max: 9 } },
  };
  const numbered = {
    id: 'numbered',
    stock: 50,
    opens_at: '2030-01-01T00:00:00Z',
    rounds: { every_seconds: 3600, count: 4 },
    choices: { store: ['1', '2', '3'] },
    limits: [
      { per: ['store', 'round'], max: { by: 'store', 2: 3, '*': 5 } },
      { per: ['store', 'round'], max: { by: 'round', 1: 2, '*': 9 } },
    ],
  };
  const daily = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2030-01-01', days: 3 };
  const midnights = [
    daily,
    { ...daily, open_seconds: 72_000 },
    { at: ['2030-01-01T01:00:00Z', '2030-01-02T01:00:00Z'] },
    { every_seconds: 172_800, count: 2 },
  ].map((rounds, i) => ({
    id: `midnight-${i}`,
    title: '자정',
    stock: 9,
    opens_at: '2030-01-01T01:00:00Z',
    rounds: { ...rounds, midnight_zone: 'Asia/Bangkok' },
  }));
  for (const example of [...examples, odd, numbered, ...midnights]) {
    const { id } = example;
    await server.api('campaigns', { ...example, draft: true });
    const before = await stored(id);
    await goTo(page, `campaign=${id}`);
    equal((await summary(page)).join().match(/undefined|NaN|null/), null, id);
    await saveDraft(page);
    equal(await stored(id), before, id);
    // A copy is written from the answers alone, so it shows what they would lose.
    await goTo(page, `copy=${id}`);
    await saveDraft(page);
    const copy = await stored(page.url().split('=').at(-1));
    const back = (time) => new Date(Date.parse(time) && Date.parse(time) - 7 * 86_400_000).toISOString();
    const moved = JSON.parse(JSON.stringify(copy).replace(/\d{4}-[\d-]+T[\d:.]+Z/g, back));
    if (moved.rounds?.from) moved.rounds.from = back(moved.rounds.from).slice(0, 10);
    // A holiday belongs to its date, so a copy with other dates has none.
    const withoutHolidays = { ...example, id: `${id}-all`, rounds: { ...example.rounds, except: undefined } };
    const like = example.rounds?.except ? await server.api('campaigns', { ...withoutHolidays, draft: true }) : before;
    equal(rulesOf(moved), rulesOf(like), id);
  }
  await page.finish();
});

await test('the editor asks for each field that the coupon table needs, and a copy keeps the values', async () => {
  const [ledger, table] = ['shop.db', 'table.toml'].map((name) => join(server.folder, name));
  const createTable = 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])';
  execFileSync('python3', [
    '-c',
    createTable,
    ledger,
    "CREATE TABLE wallet (member TEXT, policy INTEGER NOT NULL, brand TEXT); INSERT INTO wallet VALUES ('kim', 16, '')",
  ]);
  const columns = 'member = "user"\npolicy = "data.policy_id"\nbrand = "data.brand"';
  writeFileSync(table, `table = "wallet"\nkey = ["member", "policy"]\ncheckout_in_shop = false\n[columns]\n${columns}`);
  const shop = await serve(['--ledger', `sqlite:${ledger}`, '--coupon-table', table]);
  const [POLICY, BRAND] = ['쿠폰 테이블의 policy_id', '쿠폰 테이블의 brand'];
  const page = await openEditor(shop, '#kind=once');
  await fill(page, { '고객이 받는 것': '3,000원 할인', [BRAND]: '007' });
  await press(page, '임시 저장');
  await refusedAt(page, POLICY, '쿠폰 테이블에 맞는 값');
  await fill(page, { [POLICY]: 16 });
  await confirm(page, '게시하기');
  await press(page, '더 수정하기');
  // It concerns all values together, and appears at the first one.
  await refusedAt(page, BRAND, '이 이벤트의 수량은 여기에 더해집니다');
  await inspect(page, 'editor-table-rows');
  await fill(page, { [POLICY]: 17 });
  await inspect(page, 'editor-table-data');
  await showMore(page);
  await fill(page, { '개발팀용 데이터 (JSON)': '{"channel":"app"}' });
  const id = await finish(page);
  equal((await shop.api(`campaigns/${id}`)).data, { brand: '007', channel: 'app', policy_id: 17 });
  await page.finish();

  const copy = await openEditor(shop, `#copy=${id}`);
  const values = [POLICY, BRAND, '개발팀용 데이터 (JSON)'].map((label) => field(copy, label).inputValue());
  equal(await Promise.all(values), ['17', '007', '{"channel":"app"}']);
  await copy.finish();
});

await test('2,000 stores are pasted with their own quantities', async () => {
  const page = await openEditor(server, '#kind=choice');
  await fill(page, { '고객이 받는 것': '텀블러' });
  await paste(page, '매장', '매장명\t수량\n성수점\t30장\n강남점\t1,000\n합계\t1,030');
  await shown(page.getByRole('main'), '줄은 뺐습니다: 매장명, 합계');
  equal((await summary(page)).join().match(/매장마다 30~1,000장, 모두 1,030장.*매장 2곳/)?.length, 1);
  await press(page, '매장 목록 붙여넣기');
  await fill(page, { '한 줄에 하나씩': '성수점\t미정' });
  await press(page, '적용');
  await shown(page.getByRole('dialog'), '1행 2열 ‘미정’');
  await press(page, '닫기');
  await paste(page, '매장', Array.from({ length: 2000 }, (_, i) => `${i + 1}호점\t${1 + (i % 2)}`).join('\n'));
  await shown(page, '1호점부터 2000호점까지 2,000개');
  const { stock, choices, limits } = await stored(await finish(page));
  equal([stock, choices.store.length, limits[0].max['2000호점']], [3000, 2000, 2]);
  await page.finish();
});

async function openWithFile(id, stock, name, content, options) {
  const page = await openEditor(server, '#kind=once', options);
  await showMore(page);
  await fill(page, { '고객이 받는 것': '제휴 쿠폰', 수량: stock, '이벤트 ID': id });
  await pick(page, '제휴사 파일');
  await upload(page, '파일 올리기', name, content);
  return page;
}

await test('a refused attempt leaves no codes, in its own event or in one with the same id', async () => {
  await server.api('campaigns/running/codes', 'OLD-1\nOLD-2');
  await server.api('campaigns', { id: 'running', stock: 2, imported_codes: true });
  const page = await openWithFile('running', 2, 'wrong.csv', 'BAD-1\nBAD-2', { size: 'phone' });
  await press(page, '게시하기');
  await refusedAt(page, '이벤트 ID', '이미 있는 ID입니다');
  await fill(page, { '이벤트 ID': 'partner-1', '한 번에 받는 최대 수량': 5 });
  await press(page, '게시하기');
  await refusedAt(page, '한 번에 받는 최대 수량', '1인 한도까지');
  await fill(page, { '한 번에 받는 최대 수량': 1, 수량: 3 });
  await press(page, '게시하기');
  await refusedAt(page, '제휴사 번호', '번호가 수량보다 적습니다');
  equal([await codesOf('running'), await codesOf('partner-1')], [['OLD-1', 'OLD-2'], undefined]);
  await saveDraft(page);
  await upload(page, '파일 올리기', '3월.csv', '핀 번호\nPT-1\nPT-2\nPT-1\nPT-3\nTotal\n');
  await inspect(page, 'editor-doubts-phone');
  await press(page.getByRole('group', { name: '6행 ‘Total’' }), '빼기');
  for (const text of ['읽은 번호 3개', '제외한 줄 3개', '제목 줄', '중복', '직접 뺌']) await shown(page, text);
  await inspect(page, 'editor-codes-phone');
  await field(page, '게시하면 즉시 오픈').check();
  await finish(page);
  equal((await server.api('campaigns/partner-1/claims', { user: 'kim' })).code, 'PT-1');
  equal(await codesOf('partner-1'), ['PT-2', 'PT-3']);
  await page.finish();
});

await test('pressing again after lost answers makes one event with the codes of the last file', async () => {
  const page = await openWithFile('lost', 2, 'first.csv', 'A-1\nA-2');
  for (const path of [/v1\/campaigns$/, /lost\/change$/, /lost\/codes\?$/]) {
    const lose = (route) =>
      route.fetch({ postData: route.request().postDataBuffer() ?? 'A-1\nA-2' }).then(() => route.abort());
    await page.route(path, lose, { times: 1 });
    await fill(page, { 메모: path.source });
    const failed = page.waitForEvent('requestfailed');
    await confirm(page, '게시하기');
    await failed;
    await shown(page.getByRole('main'), '서버의 응답을 받지 못했습니다');
  }
  equal([(await stored('lost')).state, await codesOf('lost')], ['draft', ['A-1', 'A-2']]);
  await upload(page, '다른 파일 올리기', 'second.csv', 'B-1\nA-2');
  await shown(page, 'B-1');
  await finish(page);
  equal(await codesOf('lost'), ['B-1', 'A-2']);
  await page.finish();
});

await test('after a save that has failed, the next one stores what the form shows, and overwrites no colleague', async () => {
  const failures = {
    unsent: [/change$/, (route) => route.abort()],
    unanswered: [/change$/, (route) => route.fetch().then(() => route.abort())],
    half: [/page$/, (route) => (route.request().method() === 'PUT' ? route.abort() : route.fallback())],
  };
  for (const [name, [path, fail]] of Object.entries(failures)) {
    for (const hasColleague of [false, true]) {
      const id = `${name}-${hasColleague}`;
      await server.api('campaigns', { id, title: id, stock: 100, draft: true });
      const page = await openEditor(server, `#campaign=${id}`);
      await page.route(path, fail);
      await fill(page, { 수량: 1000 });
      await press(page, '임시 저장');
      await shown(page.getByRole('main'), '서버의 응답을 받지 못했습니다');
      await page.unroute(path);
      if (hasColleague) {
        await server.api(`campaigns/${id}/change`, { stock: 50 });
        await press(page, '임시 저장');
        await shown(page.getByRole('main'), '그사이 다른 곳에서 이벤트를 바꿔서');
      } else {
        await fill(page, { 수량: 100 });
        await saveDraft(page);
      }
      equal((await stored(id)).stock, hasColleague ? 50 : 100, id);
      await page.finish();
    }
  }
});

await test('no save replaces the codes of a colleague, and a removal that arrives late removes none', async () => {
  const page = await openWithFile('two-files', 1, 'first.csv', 'TA-1');
  await saveDraft(page);
  await server.api('campaigns/two-files/codes', 'TB-1');
  await upload(page, '파일 올리기', 'second.csv', 'C-1');
  await shown(page, 'C-1');
  await press(page, '임시 저장');
  await shown(page.getByRole('main'), '그사이 다른 곳에서 이벤트를 바꿔서');
  equal(await codesOf('two-files'), ['TA-1', 'TB-1']);
  await page.finish();

  const late = await openWithFile('late', 1, 'first.csv', 'D-1');
  await late.route(/codes\/remove/, (route) => route.abort(), { times: 1 });
  const failed = late.waitForEvent('requestfailed');
  await press(late, '임시 저장');
  const held = await failed;
  await shown(late.getByRole('main'), '서버의 응답을 받지 못했습니다');
  await finish(late);
  await late.request.fetch(held);
  equal(await codesOf('late'), ['D-1']);
  await late.finish();
});

await test('after a creation without an answer, nothing that a colleague has done to the draft is adopted', async () => {
  const deeds = [
    ['change', { stock: 4400 }],
    ['codes', 'JOON-1'],
    ['page', { benefit: '동료의 혜택' }, 'PUT'],
  ];
  for (const [part, ...request] of deeds) {
    const id = `adopted-${part}`;
    const page = await openWithFile(id, 1, 'first.csv', 'E-1');
    await page.route(/v1\/campaigns$/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await press(page, '임시 저장');
    await shown(page.getByRole('main'), '서버의 응답을 받지 못했습니다');
    await server.api(`campaigns/${id}/${part}`, ...request);
    await confirm(page, '게시하기');
    await shown(page.getByRole('main'), '그사이 다른 곳에서 이벤트를 바꿔서');
    equal((await stored(id)).state, 'draft', id);
    await page.finish();
  }
});

await test('a term keeps its other language, or the save is refused', async () => {
  const conditions = ['온라인 전용', '5만 원 이상 주문', '1인 1매'].map((ko, index) => ({ ko, en: `term ${index}` }));
  await server.api('campaigns', { id: 'terms', title: 'terms', stock: 1, draft: true });
  await server.api('campaigns/terms/page', { benefit: '혜택', conditions }, 'PUT');
  const page = await openEditor(server, '#campaign=terms');
  await page.locator('#conditions').evaluate((element) => element.closest('details')?.setAttribute('open', ''));
  await shown(page, '한국어 문구를 고치고 있습니다');
  const list = page.locator('#conditions');
  for (const unclear of ['새 조건\n온라인 전용\n3만 원 이상 주문\n1인 1매', '5만 원 이상 주문\n1인 1매\n새 조건']) {
    await list.fill(unclear);
    await press(page, '임시 저장');
    await shown(page.getByRole('main'), '다른 언어도 있는 목록');
  }
  const edited = { ko: '3만 원 이상 주문', en: 'term 1' };
  for (const lines of [conditions.with(1, edited), ['새 조건', ...conditions.toReversed()], conditions.slice(1)]) {
    await list.fill(lines.map((line) => line.ko ?? line).join('\n'));
    await saveDraft(page);
    equal((await stored('terms', '/page')).conditions, lines);
  }
  await page.finish();
});

await test('a draft that a colleague has changed or published is not overwritten', async () => {
  const page = await openWithFile('shared', 1, 'first.csv', 'SA-1');
  await saveDraft(page);
  const offer = await stored('shared', '/page');
  await press(page, '게시하기');
  await page.getByRole('dialog').waitFor();
  await server.api('campaigns/shared/page', { ...offer, benefit: '동료의 혜택' }, 'PUT');
  await press(page.getByRole('dialog'), '게시하기');
  await shown(page.getByRole('main'), '그사이 다른 곳에서 이벤트를 바꿔서');
  await server.api('campaigns/shared/page', offer, 'PUT');
  await server.api('campaigns/shared/change', { waitlist: 5 });
  await fill(page, { 수량: 500, '고객이 받는 것': '다른 혜택' });
  await press(page, '임시 저장');
  await shown(page.getByRole('main'), '그사이 다른 곳에서 이벤트를 바꿔서');
  await server.api('campaigns/shared/publish', {});
  await upload(page, '파일 올리기', 'second.csv', 'SB-1');
  await shown(page, 'SB-1');
  await press(page, '임시 저장');
  await shown(page.getByRole('main'), '그사이 게시된 이벤트');
  equal(
    [(await stored('shared')).stock, await stored('shared', '/page'), await codesOf('shared')],
    [1, offer, ['SA-1']],
  );
  await page.finish();
});

function workbook(sheets) {
  const cell = (text) => `<t:table-cell o:value-type="string"><x:p>${text}</x:p></t:table-cell>`;
  const row = (cells) => `<t:table-row>${cells.map(cell).join('')}</t:table-row>`;
  const tables = Object.entries(sheets).map(
    ([name, rows]) => `<t:table t:name="${name}">${rows.map(row).join('')}</t:table>`,
  );
  const spaces = Object.entries({ o: 'office', t: 'table', x: 'text' }).map(
    ([prefix, name]) => `xmlns:${prefix}="urn:oasis:names:tc:opendocument:xmlns:${name}:1.0"`,
  );
  const source = join(server.folder, 'codes.fods');
  writeFileSync(
    source,
    `<?xml version="1.0"?><o:document ${spaces.join(' ')} o:mimetype="application/vnd.oasis.opendocument.spreadsheet">
    <o:body><o:spreadsheet>${tables.join('')}</o:spreadsheet></o:body></o:document>`.replaceAll(
      /(?<=<\/?| |xmlns:)o(?=[:=])/g,
      'office',
    ),
  );
  const profile = `-env:UserInstallation=${pathToFileURL(join(server.folder, 'office'))}`;
  execFileSync('soffice', [profile, '--headless', '--convert-to', 'xlsx', '--outdir', server.folder, source], {
    stdio: 'ignore',
  });
  return readFileSync(join(server.folder, 'codes.xlsx'));
}

await test('an unclear file is explained, and the sheet and the column of a workbook are chosen', async () => {
  const page = await openWithFile('sheets', 2, 'broken.csv', 'PIN\n8801234567890\n8.80123E+12');
  await shown(page, '3행');
  await press(page, '임시 저장');
  await refusedAt(page, '제휴사 번호', '번호를 읽지 못한 파일입니다');
  const rows = (month) => [
    ['쿠폰 코드', 'PIN'],
    [`C-${month}1`, `P-${month}1`],
    [`C-${month}2`, `P-${month}2`],
  ];
  await upload(page, '다른 파일 올리기', '제휴사.xlsx', workbook({ '3월': rows(3), '4월': rows(4) }));
  await field(page, '시트').selectOption('4월');
  await field(page, '번호가 있는 열').selectOption({ label: 'PIN' });
  await shown(page, 'P-42');
  await inspect(page, 'editor-codes-desk');
  await finish(page);
  equal(await codesOf('sheets'), ['P-41', 'P-42']);
  await page.finish();
});

await test('each answer settles only its own doubt, after the separator and the column are chosen', async () => {
  const pins = [1, 2, 3, 4].map((n) => `84${n}71205938${n}6410`);
  const table = `${pins.map((pin) => `${pin};5,000\n`).join('')}30일 이내 사용;\n`;
  const page = await openWithFile('doubts', 4, 'doubts.csv', table);
  await press(page, '세미콜론(;)');
  await field(page, '번호가 있는 열').selectOption('1');
  await shown(page, '확인할 것이 2가지');
  await press(page.getByRole('group', { name: '5행' }), '빼기');
  await shown(page, '확인할 것이 1가지');
  await shown(page, '엑셀이 반올림했을 수');
  await press(page.getByRole('group', { name: '등 4개 행' }), '번호가 맞습니다');
  await shown(page, '읽은 번호 4개');
  await saveDraft(page);
  equal(await codesOf('doubts'), pins);
  await page.finish();
});

await test('rows without a code are skipped on request, and a file that another event has used is named', async () => {
  await server.api('campaigns/earlier/codes', 'U-1');
  await server.api('campaigns', { id: 'earlier', stock: 1, imported_codes: true });
  await server.api('campaigns/earlier/claims', { user: 'kim' });
  const table = 'No,PIN\n1,U-1\n2,\n3,U-3\n4,U-4\n5,U-5\n6,U-6\n7,U-7\n';
  const page = await openWithFile('again', 2, 'again.csv', table);
  await field(page, '번호가 있는 열').selectOption({ label: 'PIN' });
  await press(page.getByRole('group', { name: '3행' }), '빼기');
  await shown(page, '확인할 것이 1가지');
  await press(page.getByRole('group', { name: '1행 ‘PIN’' }), '빼기');
  await shown(page, '번호 U-1: 다른 이벤트(earlier)');
  await press(page, '임시 저장');
  await shown(page, '다른 이벤트에서 쓰는 번호가 있습니다');
  const reread = page.waitForResponse(/code-files/);
  await press(page, '같은 번호를 두 고객에게 주어도 됩니다');
  await reread;
  await saveDraft(page);
  equal((await codesOf('again'))[0], 'U-1');
  await page.finish();
});

await test('the question and the checks show the plan of the server with its mistakes, in both languages', async () => {
  const rounds = { at: ['2099-08-03T01:00:00Z', '2099-08-04T01:00:00Z'] };
  const limits = [{ per: ['round'], max: 10 }];
  await server.api('campaigns', { id: 'outline', title: '계획', stock: 50, rounds, limits, draft: true });
  const page = await openEditor(server, '#campaign=outline');
  await press(page, '게시하기');
  await shown(page.getByRole('dialog'), '50장 중 20장만 나갈 수 있습니다');
  await press(page, '더 수정하기');
  await fill(page, { '전체 수량': 30 });
  await press(page, '게시하기');
  await shown(page.getByRole('dialog'), '30장 중 20장만 나갈 수 있습니다');
  await page.getByText('설정 자세히 보기').click();
  await shown(page.getByRole('dialog'), '한 사람이 기간 중 최대 1장을 받습니다');
  await inspect(page, 'editor-plan');
  await press(page, '더 수정하기');
  await saveDraft(page);
  await page.goto(`${server.url}/console/campaigns#campaign=outline`);
  await press(page, 'English');
  await shown(page, 'winners get only 20 of 30 coupons');
  await page.getByText('What these settings mean').click();
  await shown(page, 'It has 2 days');
  await inspect(page, 'campaign-plan');
  await page.finish();
});

await test('an event is changed: only what was edited, after one question, with the refusal at its field', async () => {
  const server = await serve(['--test-clock']);
  const times = { opens_at: '2099-08-03T01:00:00Z', closes_at: '2099-08-09T01:00:00Z' };
  await server.api('campaigns', { id: 'plan', title: '가을 쿠폰', stock: 500, ...times });
  const offer = {
    benefit: { ko: '반값', en: 'Half' },
    steps: [{ ko: '하나', en: 'One' }],
    description: '직접 쓴 설명',
  };
  await server.api('campaigns/plan/page', offer, 'PUT');
  const page = await openEditor(server, '#campaign=plan');
  const sent = [];
  page.on('request', (request) => request.url().endsWith('/change') && sent.push(request.postDataJSON()));
  const reopen = async () => {
    await page.goto(`${server.url}/console/editor#campaign=plan`);
    await field(page, '고객이 받는 것').waitFor();
    await showMore(page);
  };
  const editable = (labels) => Promise.all(labels.map((label) => field(page, label).isEnabled()));
  equal([await field(page, '오픈일').inputValue(), await field(page, HOUR).inputValue()], ['2099-08-03', '10:00']);
  await fill(page, { 오픈일: '2099-08-05' });
  await press(page, '저장하기');
  await shown(page.getByRole('dialog'), '오전 10시 → 2099년 8월 5일');
  await page.keyboard.press('Escape');
  equal(sent, [], 'the answer was no');
  await fill(page, { 오픈일: '2099-08-10' });
  await press(page, '저장하기');
  await refusedAt(page, '종료 시각', '종료 시각은 오픈과');
  await inspect(page, 'editor-refused');
  await fill(page, { 오픈일: '2099-08-04', '종료 시각': '', '고객이 받는 것': '무료' });
  await server.api('campaigns/plan/page', { ...offer, shop: '동료가 쓴 이름' }, 'PUT');
  await finish(page, '저장하기');
  equal(sent[0], { opens_at: '2099-08-04T01:00:00.000Z', unset: ['closes_at'] });
  equal(await server.api('campaigns/plan/page'), {
    ...offer,
    benefit: { ko: '무료', en: 'Half' },
    shop: '동료가 쓴 이름',
  });
  // The event gets a winner while somebody edits it.
  await reopen();
  await fill(page, { 오픈일: '2099-08-06' });
  await server.api('clock/advance', { to: '2099-08-04T01:00:00Z' });
  await server.api('campaigns/plan/claims', { user: 'first' });
  await press(page, '저장하기');
  await refusedAt(page, '오픈일', '이렇게 바꿀 수 없습니다');
  await fill(page, { 오픈일: '2099-08-04' });
  await page.goto('about:blank');
  await reopen();
  const labels = [
    '수량',
    '오픈일',
    '1인 한도',
    '종료 시각',
    '최대 대기 인원',
    '이벤트 이름',
    '메모',
    '개발팀용 데이터 (JSON)',
  ];
  equal(await editable(labels), [true, false, true, true, true, true, true, true]);
  await inspect(page, 'editor-opened');
  await server.api('campaigns/plan/close', {});
  await page.goto('about:blank');
  await reopen();
  equal(await editable(labels), [false, false, false, false, false, true, true, true]);
  await fill(page, { 라벨: ' 가을, 신규 고객 ,' });
  await finish(page, '저장하기');
  equal(sent.at(-1), { labels: ['가을', '신규 고객'] });
  await page.finish();
  await server.stop();
});

await test('more days keep a closing time of their own, and otherwise move the end', async () => {
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2099-08-03', days: 2 };
  await server.api('campaigns', { id: 'days', stock: 9, rounds, closes_at: '2099-08-04T05:00:00Z', draft: true });
  const page = await openEditor(server, '#campaign=days');
  await showMore(page);
  for (const [answers, expected] of [
    [{ 종료일: '2099-08-05' }, [3, '2099-08-04T05:00:00.000Z']],
    [{ '종료 시각': '' }, [3, '2099-08-05T15:00:00.000Z']],
    [{ 종료일: '2099-08-06' }, [4, '2099-08-06T15:00:00.000Z']],
  ]) {
    await fill(page, answers);
    await saveDraft(page);
    const campaign = await stored('days');
    equal([campaign.rounds.days, campaign.ends_at], expected);
  }
  await page.finish();
});

await test('the question names the real end, a missing payment page, and only what changes', async () => {
  const page = await openEditor(server, '#kind=pay');
  const dialog = page.getByRole('dialog');
  await showMore(page);
  await pick(page, '일정 간격');
  await fill(page, { '고객이 받는 것': '특가', 오픈일: '2099-08-03', '회차 수': 2, '종료 시각': '2099-08-10T22:00' });
  await press(page, '게시하기');
  await refusedAt(page, '종료 시각', '마지막 회차가 2099년 8월 3일(월) 낮 12시에 끝납니다');
  const [, period] = await summary(page);
  equal(/8월 3일.* ~ .*낮 12시/.test(period), true, period);
  await pick(page, '매일');
  await fill(page, { 종료일: '2099-08-04' });
  await press(page, '게시하기');
  await refusedAt(page, '종료 시각', '마지막 회차가');
  await fill(page, { '종료 시각': '' });
  await press(page, '게시하기');
  await shown(dialog, '결제 버튼이 나오지 않습니다');
  await press(page, '더 수정하기');
  await fill(page, { '결제 페이지 주소': 'https://shop.example/pay' });
  await page.goto(`${server.url}/console/editor#campaign=${await finish(page)}`);
  await fill(page, { '하루 수량': 7 });
  await press(page, '저장하기');
  await dialog.waitFor();
  equal(await dialog.getByRole('listitem').allInnerTexts(), ['하루 수량: 100장 → 7장']);
  equal((await changedRows(dialog)).at(-1), '전체 200 → 14 200 → 14');
  await page.finish();
});

async function addBeacon(page) {
  await showMore(page);
  await shown(page, '자동 추첨 설정');
  await amend(page, '**/v1/session', { draws_by_itself: true });
  await page.reload();
}

await test('a draw needs a server that draws by itself, and an opening time', async () => {
  const page = await openEditor(server, '#kind=draw');
  equal(await page.locator('#form, [href="#kind=draw"]').count(), 0);
  await addBeacon(page);
  await fill(page, { '고객이 받는 것': '홈카페 세트', '응모 시간': 5 });
  await field(page, '응모 시간 단위').selectOption({ label: '초' });
  equal(await page.getByText('--beacon').count(), 0);
  await fill(page, { '응모 시간': '' });
  await field(page, '게시하면 즉시 오픈').check();
  await fill(page, { '응모 시간': 5 });
  equal(await field(page, '게시하면 즉시 오픈').count(), 0);
  await fill(page, { 오픈일: '2099-08-03' });
  const { draw, valid_days: days } = await stored(await finish(page));
  equal([draw.seconds, draw.state, days], [5, 'open', 30]);
  await page.finish();
});

await test('the editor offers a draw against scripts, also with choices, quantities and a limit per card', async () => {
  const page = await openEditor(server, '#kind=choice');
  equal(await page.getByLabel(/같은 기회|응모 시간/).count(), 0);
  await addBeacon(page);
  await fill(page, { '고객이 받는 것': '한정판 운동화', 오픈일: '2099-08-03', '1인 한도': 2 });
  await showMore(page);
  await fill(page, { '한 번에 받는 최대 수량': 2 });
  await paste(page, '매장', '성수점\n연남점');
  await shown(page, '추첨이 없으면 사람보다 빠른 매크로가 쿠폰을 가져갑니다');
  await field(page, '처음 10초 동안은 언제 눌러도 같은 기회').check();
  await shown(page, '10초 동안 응모받고, 매장마다 20장, 모두 40장을 추첨으로');
  await pick(page, '미당첨');
  await shown(page, '예비 순번대로 드려요');
  await inspect(page, 'editor-draw-ko');
  await press(page, 'English');
  await field(page, 'Claims in the first 10 seconds count the same').uncheck();
  await field(page, 'Claims in the first 10 seconds count the same').check();
  await inspect(page, 'editor-draw-en');
  await press(page, '한국어');
  await showMore(page);
  await fill(page, { '응모 시간': 30 });
  equal(await field(page, '처음 30초 동안은 언제 눌러도 같은 기회').isChecked(), true);
  await addLimit(page, 1, ['카드'], { '최대 수량': 2 });
  const { draw, choices, max_quantity: most, limits } = await stored(await finish(page));
  equal([draw.seconds, choices.store.length, most, limits.at(-1).per], [30, 2, 2, ['card']]);
  await page.finish();
});

await test("last week's event is copied with new dates, without winners and codes", async () => {
  const day = (offset) => new Date(Date.now() + offset * 86_400_000).toISOString().slice(0, 10);
  // A day ends at midnight, so only this hour keeps the event open whenever the test runs.
  const rounds = { daily: ['00:00'], zone: 'Asia/Seoul', from: day(-4), days: 7 };
  await server.api('campaigns/last/codes', 'L-1\nL-2');
  await server.api('campaigns', { id: 'last', title: '지난주 쿠폰', stock: 2, rounds, imported_codes: true });
  await server.api('campaigns/last/page', { benefit: '반값', url: `${server.url}/shop/e/last` }, 'PUT');
  equal((await server.api('campaigns/last/claims', { user: 'kim' })).code, 'L-1');
  const page = await openEditor(server, '', { size: 'phone' });
  await page.getByRole('link', { name: '지난 이벤트 복사' }).click();
  await page.getByRole('searchbox').fill('지난주');
  await press(page, '찾기');
  await page.getByRole('link', { name: 'look 복사' }).waitFor({ state: 'detached' });
  await inspect(page, 'editor-past-phone');
  await page.getByRole('link', { name: '지난주 쿠폰 복사' }).click();
  await shown(page, '번호가 2개 부족합니다');
  await upload(page, '파일 올리기', 'new.csv', 'N-1\nN-2');
  const id = await finish(page);
  const [copy, { benefit, url }] = [await stored(id), await stored(id, '/page')];
  equal([copy.opens_at, copy.ends_at, copy.won], [`${day(2)}T15:00:00.000Z`, `${day(9)}T15:00:00.000Z`, 0]);
  equal([benefit, url, await codesOf(id)], ['반값', `${server.url}/shop/e/${id}`, ['N-1', 'N-2']]);
  await page.finish();
});

await server.stop();
