// Texts of the page with everything that waits for a decision.
import { count } from './ui.js';
import { millis } from './times.js';

export const words = {
  ko: {
    title: '할 일', some: (n) => `결정할 일이 ${n}건 있습니다`, order: '급한 순서입니다.', calmCustomers: '쿠폰 발급과 고객 안내는 영향을 받지 않습니다.',
    none: '결정할 일이 없습니다', calm: '주문과 이벤트가 모두 제대로 처리되고 있습니다. 무언가 멈추면 여기에 나타납니다.', checked: (time) => `${time}에 확인했습니다`, done: '최근에 한 일', trying: '보내는 중입니다', cancel: '취소',
    now: '지금', today: '오늘', since: (time) => `${time}째`, unread: (why) => `처리하지 못한 레코드는 확인할 수 없습니다: ${why}`,
    tryOne: '1건만 보내 보기', rest: (n) => (n > 0 ? `나머지 ${count(n)}건 보내기` : ''), failed: (why) => `다시 실패했습니다: ${why}`, slow: '아직 응답이 없습니다. 잠시 뒤 다시 확인해 주세요.',
    draw: { title: (name) => `‘${name}’ 추첨을 기다리고 있습니다`, cause: '참여가 끝났습니다. 공개 난수를 넣으면 당첨자가 정해집니다.', go: '추첨' },
    events: { title: (n) => `이벤트 ${count(n)}건이 거절되었습니다`, cause: (reason) => `받는 쪽의 응답: ${reason}. 같은 고객의 다음 이벤트는 순서대로 기다립니다.`, example: '이벤트', one: '1건을 보냈고 정상 처리되었습니다', all: (n) => `${count(n)}건을 다시 보내고 있습니다. 또 거절되면 여기에 나타납니다.`, other: '1건 건너뛰기', ask: (id) => `이벤트 ${id}를 보내지 않고 지웁니다. 되돌릴 수 없습니다.`, skipped: '건너뛰었습니다' },
    sagas: { title: (n, step) => `주문 ${count(n)}건이 ‘${step}’ 단계에서 멈췄습니다`, cause: (error) => `마지막 응답: ${error}`, noError: '응답이 없습니다.', example: '주문', name: '사가', one: '1건을 다시 요청했습니다', all: (n) => `${count(n)}건을 다시 요청했습니다`, tryOne: '1건만 다시 시도', rest: (n) => (n > 0 ? `나머지 ${count(n)}건 다시 시도` : ''), other: '1건 완료로 처리', ask: (id) => `주문 ${id}의 이 단계를 직접 처리한 것으로 기록하고 다음 단계로 넘어갑니다. 서비스에는 요청하지 않습니다.`, skipped: '완료로 처리했습니다' },
    letters: { title: (n, topic) => `토픽 ${topic}의 레코드 ${count(n)}건을 처리하지 못했습니다`, cause: (cause, message) => `${cause}: ${message}`, topic: '토픽', one: '1건을 토픽에 다시 보냈습니다. 또 실패하면 여기에 남습니다.', all: (n) => `${count(n)}건을 다시 보냈습니다`, other: '모두 버리기', ask: (n) => `레코드 ${count(n)}건을 처리한 것으로 표시합니다. 다시 보내지 않습니다.`, skipped: '버렸습니다' },
    ledger: { title: '쿠폰을 데이터베이스에 저장하지 못하고 있습니다', fenced: '다른 서버가 같은 데이터베이스에 쿠폰을 저장하고 있습니다', noAnswer: (why) => `데이터베이스가 응답하지 않습니다: ${why}. 연결되면 자동으로 이어서 저장합니다.`, slow: (ms) => `데이터베이스 응답 시간은 ${ms} ms입니다. 서버 로그에서 원인을 확인해 주세요.`, behind: '저장할 기록' },
    server: { title: '이 서버가 고객의 요청을 받지 못하고 있습니다', cause: (why) => `서버가 알려 준 원인: ${why}`, name: '서버' },
    actions: { create: '캠페인을 만듦', restock: '수량 추가', pause: '일시정지', resume: '다시 열기', close: '종료', change: '캠페인 변경', codes: '쿠폰 번호 등록', remove_codes: '쿠폰 번호 삭제', set_aside: '복원 후 일시정지', recover: '당첨 복구', settle: '복원 후 다시 열기', draw: '추첨', sold_out: '마감', retry_events: '거절된 이벤트를 다시 보냄', skip_event: '이벤트를 건너뜀', replay_letters: '레코드를 다시 보냄', drop_letters: '레코드를 버림', retry_saga: '주문을 다시 시도', skip_saga: '주문 단계를 건너뜀', done_saga: '주문 단계를 완료로 처리', compensate_saga: '주문을 취소', rehearse: '오픈 리허설' }, key: (name) => `API 키 ${name}`,
    millis,
  },
  en: {
    title: 'To decide', some: (n) => `${n} ${n === 1 ? 'decision' : 'decisions'} for you`, order: 'Most urgent first.', calmCustomers: 'Coupons and answers to customers are not affected.',
    none: 'Nothing to decide', calm: 'All orders and events are on their way. If something stops, you will see it here.', checked: (time) => `Checked at ${time}`, done: 'Done lately', trying: 'Sending', cancel: 'Cancel',
    now: 'Now', today: 'Today', since: (time) => `for ${time}`, unread: (why) => `Records that could not be processed cannot be read: ${why}`,
    tryOne: 'Try on one', rest: (n) => (n > 0 ? `Send the other ${count(n)}` : ''), failed: (why) => `Failed again: ${why}`, slow: 'No answer yet. Please look again in a moment.',
    draw: { title: (name) => `“${name}” waits for its draw`, cause: 'Nobody can join any more. The public random number decides who wins.', go: 'Draw' },
    events: { title: (n) => `${count(n)} ${n === 1 ? 'event was' : 'events were'} refused`, cause: (reason) => `The receiver answers: ${reason}. Later events of the same customers wait in order.`, example: 'Event', one: 'One event was sent and accepted', all: (n) => `${count(n)} events are being sent. If they are refused again, you will see them here.`, other: 'Skip one', ask: (id) => `Deletes the event ${id} without sending it. This cannot be undone.`, skipped: 'Skipped' },
    sagas: { title: (n, step) => `${count(n)} ${n === 1 ? 'order' : 'orders'} stopped at the step “${step}”`, cause: (error) => `The last answer: ${error}`, noError: 'There was no answer.', example: 'Order', name: 'Saga', one: 'One order is tried again', all: (n) => `${count(n)} orders are tried again`, tryOne: 'Retry one', rest: (n) => (n > 0 ? `Retry the other ${count(n)}` : ''), other: 'Mark one as done', ask: (id) => `Records that you have done this step of ${id} yourself, and goes on. The service gets no request.`, skipped: 'Marked as done' },
    letters: { title: (n, topic) => `${count(n)} ${n === 1 ? 'record' : 'records'} of ${topic} could not be processed`, cause: (cause, message) => `${cause}: ${message}`, topic: 'Topic', one: 'One record was sent to its topic again. If it fails, it stays here.', all: (n) => `${count(n)} records were sent again`, other: 'Drop all', ask: (n) => `Marks ${count(n)} records as handled. They are not sent again.`, skipped: 'Dropped' },
    ledger: { title: 'Coupons do not reach the database', fenced: 'Another server writes coupons to the same database', noAnswer: (why) => `The database does not answer: ${why}. Dibs continues when it is back.`, slow: (ms) => `The database answers in ${ms} ms. The log of the server names the cause.`, behind: 'Records to write' },
    server: { title: 'This server answers no customers', cause: (why) => `The server says: ${why}`, name: 'Server' },
    actions: { create: 'Campaign created', restock: 'Restocked', pause: 'Paused', resume: 'Resumed', close: 'Closed', change: 'Campaign changed', codes: 'Codes imported', remove_codes: 'Codes removed', set_aside: 'Paused by a restore', recover: 'Wins taken back', settle: 'Resumed after a restore', draw: 'Drawn', sold_out: 'Sold out', retry_events: 'Refused events sent again', skip_event: 'Event skipped', replay_letters: 'Records sent again', drop_letters: 'Records dropped', retry_saga: 'Order tried again', skip_saga: 'Step of an order skipped', done_saga: 'Step of an order marked as done', compensate_saga: 'Order undone', rehearse: 'Rehearsal' }, key: (name) => `API key ${name}`,
    millis,
  },
};
