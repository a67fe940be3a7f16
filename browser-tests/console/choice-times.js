// Values with their own times, and daily rounds on some weekdays.
import { field, fill, finish, goTo, group, openEditor, paste, pick, refusedAt, saveDraft, slot } from './editor-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { claim, create, heading, inspectBoth, press, see, until } from './staff-kit.js';

const server = await serve();
const url = (address) => `${server.url}/console/${address}`;
const saved = (page) => server.api(`campaigns/${page.url().split('=').at(-1)}`);

await test('slots are pasted with their times, and an unclear cell is named', async () => {
  const page = await openEditor(server, '#kind=choice');
  await fill(page, { '고객이 받는 것': '방문 예약', 오픈일: '2099-03-01' });
  await press(page, '매장 목록 붙여넣기');
  const times = ['3/8/27 10:00', '2099-02-30 10:00', '2099-03-08', '2099-03-08 오전 13:00'];
  for (const [text, place] of [
    ...times.map((time) => [`가\n\n나\t\t${time}`, `3행 3열 ‘${time}’`]),
    ['\t5', '1행 1열'],
    ['가\t5\t\t\t\t\t메모', '1행 7열'],
    ['이름\t수량\t시작\n가\t5\t2099-03-08 10:00', '1행 3열 ‘시작’'],
  ]) {
    await fill(page, { '한 줄에 하나씩': text });
    await press(page, '적용');
    await see(page.getByRole('dialog'), place);
  }
  await inspect(page, 'times-paste');
  await press(page, '닫기');
  await paste(page, '매장', '20\t5\t2099-03-02 9:00\t\t\t\t\r\n\t\t\r\n');
  const rows = [
    '시간대\t사용 시작\t사용 마감\t수량\t',
    '오후\t2099. 3. 8 오후 2:00:00\t2099/3/8 3:00 PM\t7\t',
    '20\t2099-03-08 12:00 AM\t2099. 3. 8. 오후 12:30\t5',
    '3',
  ];
  await paste(page, '매장', rows.join('\r\n'));
  await pick(page, '기한 없음');
  await fill(slot(page, '3'), { '사용 마감': '내일' });
  await press(page, '임시 저장');
  await see(group(page, '항목별 일정'), '연도부터');
  await inspectBoth(page, 'times-list');
  await fill(slot(page, '3'), { '사용 마감': '' });
  await saveDraft(page);
  equal((await saved(page)).choice_times.store['오후'].valid_from, '2099-03-08T05:00:00.000Z');
  await page.reload();
  await press(page, '매장 목록 붙여넣기');
  equal((await field(page, '한 줄에 하나씩').inputValue()).split('\n').slice(1), [
    '오후\t7\t\t\t2099-03-08 14:00\t2099-03-08 15:00',
    '20\t5\t2099-03-02 09:00\t\t2099-03-08 00:00\t2099-03-08 12:30',
    '3\t\t\t\t\t',
  ]);
  await press(page, '적용');
  equal(await page.locator('[data-unsaved]').count(), 0, 'the list is read as it was written');

  const region = { busan: { opens_at: '2099-03-02T00:00:00.123Z' } };
  const rules = { choices: { store: ['a'] }, require: { region: ['seoul', 'busan'] }, choice_times: { region } };
  await create(server, { id: 'facts', title: '지역', stock: 9, draft: true, ...rules });
  await goTo(page, 'campaign=facts');
  await paste(page, '매장', 'a\t\t2099-03-03 9:00');
  await saveDraft(page);
  equal((await saved(page)).choice_times, { region, store: { a: { opens_at: '2099-03-03T00:00:00.000Z' } } });
  await page.finish();
});

await test('own times follow a renamed value, and a grade can have some', async () => {
  const page = await openEditor(server, '#kind=choice');
  await fill(page, { '고객이 받는 것': '방문 예약', 오픈일: '2099-05-01', '매장 1 이름': '성수' });
  await press(page, '항목별 일정 정하기');
  await fill(slot(page, '성수'), { '신청 시작': '2099-05-02T10:00', '신청 마감': '2099-05-02T09:00' });
  await press(page, '임시 저장');
  await refusedAt(page, '항목별 일정', '성수: 마감은 시작보다');
  await fill(slot(page, '성수'), { '신청 마감': '' });
  await fill(page, { '매장 1 이름': '성수점' });
  await paste(page, '매장', '연남점\n성수점');
  await pick(page, '특정 등급만');
  await fill(page, { '등급 이름': 'vip, basic' });
  await fill(slot(page, 'basic'), { '신청 시작': '2099-05-02T10:00' });
  await saveDraft(page);
  const times = { opens_at: '2099-05-02T01:00:00.000Z' };
  equal((await saved(page)).choice_times, { grade: { basic: times }, store: { 성수점: times } });
  await slot(page, 'basic').scrollIntoViewIfNeeded();
  await inspectBoth(page, 'times-editor');
  await fill(slot(page, 'basic'), { '신청 시작': '' });
  await press(page, '매장 2 삭제');
  await saveDraft(page);
  equal((await saved(page)).choice_times, undefined);
  await page.finish();
});

await test('dated slots replace the default validity, and a chosen one that is too short names the slot', async () => {
  const page = await openEditor(server, '#kind=choice');
  await page.setViewportSize({ width: 1280, height: 900 });
  await fill(page, { '고객이 받는 것': '입장권', '매장 1 이름': '성수' });
  await press(page, '항목별 일정 정하기');
  await fill(slot(page, '성수'), { '사용 시작': '2099-12-28T10:30', '사용 마감': '2099-12-28T23:30' });
  await saveDraft(page);
  equal((await saved(page)).valid_days ?? 0, 0);
  const cut = (all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.value);
  equal(await page.locator('.slot-times input').evaluateAll(cut), []);
  await pick(page, '받은 뒤 30일');
  await press(page, '임시 저장');
  await see(page.locator('#validity:focus[aria-describedby=validity-hint]'), '성수: 사용 시작 전에');
  await page.finish();
});

await test('a value that opens later is not sold out, and only its opening can move', async () => {
  const later = '2099-05-02T01:00:00.000Z';
  const course = { full: { opens_at: '2020-01-01T00:00:00.123Z', valid_from: later }, half: { opens_at: later } };
  await create(server, { id: 'run', stock: 9, choices: { course: ['full', 'half'] }, choice_times: { course } });
  const { code } = await claim(server, 'run', 'kim', { choice: { course: 'full' } });
  await claim(server, 'run', 'lee', { choice: { course: 'half' } });
  const page = await open(url('live#campaign=run'), { ignore: /status of 4/ });
  await see(page.locator('#stores'), /half 예정 2099년 5월 2일/);
  await inspectBoth(page, 'times-live');
  await page.goto(url('campaigns#campaign=run'));
  await see(page, 'half: 2099년 5월 2일(토) 오전 10시 오픈');
  await until(async () => (await server.api('campaigns/run/presses?user=lee')).presses.length);
  await page.goto(url('person#find=lee'));
  await heading(page, '신청 기간이 아닐 때 눌렀습니다');
  await page.goto(url('till'));
  await fill(page, { '계산대 이름': '접수대' });
  await press(page, '저장하고 시작');
  await heading(page, '쿠폰을 비춰 주세요');
  await page.keyboard.type(`${code}\n`);
  await see(page, '5월 2일(토) 오전 10시부터');
  const postponed = { course: { ...course, full: { ...course.full, opens_at: later } } };
  equal((await server.api('campaigns/run/change', { choice_times: postponed })).status, 409, 'a value with a win');
  await page.goto(url('editor#campaign=run'));
  await fill(slot(page, 'half'), { '신청 시작': '2020-05-03T10:00' });
  await press(page, '저장하기');
  await see(page, 'half: 저장하는 즉시 오픈');
  await page.keyboard.press('Escape');
  await fill(slot(page, 'half'), { '신청 시작': '2099-05-03T10:00' });
  await finish(page, '저장하기');
  equal((await saved(page)).choice_times.course, { ...course, half: { opens_at: '2099-05-03T01:00:00.000Z' } });
  await page.finish();
});

await test('weekdays decide the opening, the stock and the rounds of a week, also in a copy', async () => {
  const page = await openEditor(server, '#kind=daily');
  await fill(page, { '고객이 받는 것': '점심 쿠폰', 시작일: '2099-05-02', 종료일: '2099-05-17' });
  for (const day of '토일') await field(page, day).uncheck();
  await field(page, '1인 한도 기간').selectOption('일주일');
  await saveDraft(page);
  const { id, opens_at: opening, stock, rounds, ends_at: end } = await saved(page);
  equal([rounds.midnight_zone, end], ['Asia/Seoul', '2099-05-15T15:00:00.000Z'], 'the end of Friday');
  equal([opening, stock, rounds.at.length, rounds.periods], ['2099-05-04T01:00:00.000Z', 1000, 10, { week: [1, 6] }]);
  const description = (await server.api(`campaigns/${id}/page`)).generated_description.text;
  equal(/^월~금 오전 10시.*일주일에 1장.*15일\(금\)까지$/.test(description.ko), true, description.ko);
  await group(page, '여는 요일').scrollIntoViewIfNeeded();
  await inspect(page, 'times-weekdays');
  await goTo(page, `copy=${id}`);
  await saveDraft(page);
  equal((await saved(page)).rounds.weekdays, rounds.weekdays);
  for (const day of '토일') await field(page, day).check();
  await saveDraft(page);
  equal((await saved(page)).rounds.at.length, 16);
  equal((await saved(page)).ends_at, '2099-05-24T15:00:00.000Z');
  await page.finish();
});

await server.stop();
