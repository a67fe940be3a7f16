// The Korean words of each finding: what is wrong, and what to do. The server has the English ones.
/** @import { Schemas } from './api-types.js' */
/** @import { Unit } from './plan-words.js' */
import { timeWords } from './dates.js';
import { count } from './html.js';
import { paceWords } from './pace-words.js';
import { koExtension, koLimit } from './plan-words.js';

/** @typedef {Schemas['StatementValue']} Value */
/** A sentence. The history knows no values. @typedef {string | ((value: Value, unit: Unit) => string)} Sentence */

const TELL = '개발팀에 전달해 주세요.';
const NEW_POLICY = '새 쿠폰 정책의 값을 넣어 주세요.';

/** @type {Record<string, string>} */
const FIELDS = { stock: '전체 수량', per_user_limit: '1인 한도', limits: '다른 한도' };
/** @type {Record<string, string>} */
const UNENFORCED = { valid_from: '사용 시작 시각', max_redemptions: '사용 수량 한도' };
/** @type {Record<string, string>} */
const TASKS = {
  decider: '신청을 로그에 기록하지 못하고 있습니다.',
  follower: '이 서버가 공유 로그를 사용하지 못하고 있습니다.',
  lease: '이 서버가 쿠폰 저장을 분담하지 못하고 있습니다.',
  issuer: '쿠폰을 데이터베이스에 저장하지 못하고 있습니다.',
  intake: '토픽으로 보낸 신청이 처리되지 않을 수 있습니다.',
  relay: '쿠폰 이벤트 전송이 지연되고 있습니다.',
  sagas: '사가 처리가 지연되고 있습니다.',
  beacon: '추첨용 난수를 받지 못하고 있습니다.',
  jwt_keys: '고객 토큰을 검증할 키를 갱신하지 못하고 있습니다.',
  attempts: '신청 이력을 기록하지 못하고 있습니다.',
  heartbeat: '데이터베이스에 하트비트를 기록하지 못하고 있습니다.',
  gate: '서버들이 동시 처리 한도를 나누지 못하고 있습니다.',
  clock: '재시작하면 중단 시간을 잘못 계산할 수 있습니다.',
  erasure: '보관 기간이 지난 사용자 ID를 삭제하지 못하고 있습니다.',
};

/** @param {string | string[] | undefined} names */
const aside = (names) => (names?.length ? ` (${[names].flat().join(', ')})` : '');
/** @param {Value} value */
const task = (value) => TASKS[value.task ?? ''];

/** A finding without its own advice is for the developers.
 * @type {Record<Schemas['FindingKind'], [Sentence, string?]>} */
const ko = {
  data_directory: ['서버의 데이터 디렉터리가 사라졌거나 바뀌었습니다.'],
  database: ['데이터베이스를 사용할 수 없습니다.'],
  few_connections: ['데이터베이스가 연결을 더 허용하지 않습니다.'],
  not_ready: ['이 서버가 고객의 요청을 받지 못하고 있습니다.'],
  disk: ['디스크가 거의 찼습니다. 가득 차면 쿠폰 발급이 멈춥니다.'],
  clock: ['서버 시계가 맞지 않아 정해진 시각에 열리지 않을 수 있습니다.'],
  vital_task: [task],
  task: [task],
  reload_failed: ['설정을 다시 읽지 못했습니다. 이대로 재시작하면 서버가 뜨지 않을 수 있습니다.'],
  certificate_invalid: ['HTTPS 인증서가 유효하지 않아 고객이 페이지를 열 수 없습니다.'],
  certificate: ['HTTPS 인증서가 일주일 안에 만료됩니다.'],
  login: ['고객이 로그인할 수 없습니다.'],
  login_untested: ['고객 로그인을 아직 확인하지 못했습니다.', '고객 페이지에 한 번 로그인해 보세요.'],
  no_button: ['고객을 확인할 방법이 없어 고객 페이지에 버튼이 나오지 않습니다.'],
  no_address: ['고객이 접속하는 주소를 모릅니다.', '내용 수정에서 이벤트 페이지 주소를 입력해 주세요.'],
  lost_commits: ['데이터베이스의 최근 기록이 유실되었습니다. 주문과 쿠폰 사용 내역도 빠졌을 수 있습니다.'],
  unsynced_commits: ['데이터베이스 설정 때문에 장애가 나면 같은 쿠폰 번호가 두 번 나갈 수 있습니다.'],
  unsafe_topic: ['Kafka 토픽 설정 때문에 진행 중인 주문 등의 기록이 유실될 수 있습니다.'],
  slow_database: ['데이터베이스 응답이 느립니다.'],
  one_node_left: ['서버 여러 대 중 한 대만 실행 중입니다.'],
  no_backup: ['백업한 적이 없습니다.'],
  old_backup: ['마지막 백업이 26시간을 넘었습니다.'],
  standby: ['대기 서버가 백업을 받지 못하고 있습니다.'],
  refused_events: [({ count: n }) => `외부 연동 ${count(n)}건이 거절되었습니다.`],
  outbox_locked: ['다른 프로세스가 잠금을 쥐고 있어 외부 연동이 나가지 않습니다.'],
  unread_events: ['outbox 테이블을 읽는 곳이 없어 테이블이 계속 커집니다.'],
  dead_letters: [
    ({ at }) => `처리하지 못한 레코드가 있습니다.${at ? ` 가장 오래된 것은 ${timeWords(at)}에 만료됩니다.` : ''}`,
  ],
  saga_timeouts: ['주문을 처리하는 서비스가 응답하지 않거나 오류를 반환합니다.'],
  sagas_gave_up: ['최근 24시간 동안 재시도 횟수를 다 써서 취소된 주문이 있습니다.'],
  stuck_sagas: ['멈춘 주문이 있습니다.'],
  overdue_sagas: ['예상보다 오래 걸리는 주문이 있습니다.'],
  paused_topic: ['전송을 일시정지해서 기다리는 주문이 있습니다.'],
  saga_file: ['이 서버의 사가 파일이 실제로 쓰는 정의와 다릅니다.'],
  saga_compensation_undeclared: ['실패해도 되돌릴 수 없는 주문 단계가 있습니다.'],
  table_mapping: ['쇼핑몰 쿠폰 테이블 설정에 빠진 항목이 있습니다.'],
  uses_unknown: ['쇼핑몰 쿠폰 테이블을 읽지 못해서 일부 쿠폰 조회에 사용 여부를 알려 주지 못했습니다.'],
  table_not_counted: ['쇼핑몰 쿠폰 테이블을 최근에 다 세지 못했습니다.', '잠시 후 다시 확인해 주세요.'],
  unchecked: ['일부 항목을 점검하지 못했습니다.'],
  later_openings: ['먼저 열리는 이벤트 10개만 자세히 점검했습니다.', '나머지는 각 이벤트의 개요에서 확인해 주세요.'],

  restore: [
    ({ count: n }) => `복원 후 멈춰 있습니다. 당첨이 최대 ${count(n)}건 빠졌을 수 있습니다.`,
    '백업에 없는 당첨자를 위해 남겨 둘 수량을 정하고 다시 열어 주세요. 그때까지 고객은 쿠폰을 받을 수 없습니다.',
  ],
  withheld: [
    ({ count: n }) => `남은 ${count(n)}장은 모두 백업 복원 때 빠졌을 수 있는 당첨자 몫이라 아무도 받을 수 없습니다.`,
    '개발팀과 확인하거나 이벤트를 종료해 주세요.',
  ],
  some_withheld: [({ count: n }) => `${count(n)}장은 백업 복원 때 빠졌을 수 있는 당첨자 몫이라 발급하지 않습니다.`, ''],
  codes_missing: [
    ({ count: n }) => `쿠폰 번호가 ${n ? `${count(n)}개 ` : ''}부족합니다.`,
    '번호를 받지 못하는 당첨자가 생길 수 있습니다. 개요 탭에서 등록해 주세요.',
  ],
  refused_coupons: [({ count: n }) => `쿠폰 ${count(n)}장을 데이터베이스가 거부해서 저장하지 못했습니다.`],
  revived_rows: [({ count: n }) => `취소한 쿠폰 ${count(n)}장이 쇼핑몰에서 다시 쓸 수 있는 상태입니다.`],
  usable_after_recall: [
    ({ count: n }) => `회수한 뒤에 쿠폰 ${count(n)}장이 다시 쓸 수 있게 되었습니다.`,
    '이벤트 화면에서 한 번 더 회수해 주세요.',
  ],
  spent_rows: [
    '취소하거나 회수한 쿠폰이 쇼핑몰에서 사용됐습니다.',
    '개발자에게 해당 주문을 확인해 달라고 요청해 주세요.',
  ],
  not_recalled: [({ count: n }) => `쿠폰 ${count(n)}장은 쇼핑몰 쿠폰 테이블에서 회수하지 못했습니다.`],
  missing_rows: [({ count: n }) => `쿠폰 ${count(n)}장이 쇼핑몰 쿠폰 테이블에 없습니다.`],
  table_rows: ['쇼핑몰 쿠폰 테이블의 쿠폰이 발급 내역과 다릅니다.'],
  rejected_claims: ['로그인한 고객의 신청이 접수되지 않고 있습니다.'],
  invalid_claims: ['일부 고객의 신청이 형식 오류로 접수되지 않습니다.'],
  facts_unknown: [
    '아무도 참여할 수 없습니다. 이 서버는 개인 링크만 쓰므로 고객의 등급이나 기기를 알 수 없습니다.',
    '그 조건과 한도를 빼고, 대상 고객에게만 링크를 보내 주세요.',
  ],
  certificate_before_opening: ['오픈 전에 HTTPS 인증서가 만료됩니다.'],
  link: ['링크가 이 이벤트로 연결되지 않습니다.', '내용 수정에서 이벤트 페이지 주소를 확인해 주세요.'],
  backend_claims: [
    '쇼핑몰 서버를 거친 신청만 받습니다. 이벤트 페이지에는 버튼이 나오지 않습니다.',
    '고객이 직접 신청해야 한다면 공유 탭에서 이벤트 페이지를 열어 주세요.',
  ],
  no_sign_in: ['고객이 로그인할 수 없습니다.', '로그인 페이지 주소가 없습니다.'],
  no_pay_page: [
    '결제 페이지 주소가 없어 고객 페이지에 결제 버튼이 나오지 않습니다.',
    '쇼핑몰에서 따로 안내하지 않는다면 주소를 입력해 주세요.',
  ],
  token_lifetime: [
    ({ seconds = 0 }) =>
      `고객이 기다리는 동안 로그인이 풀릴 수 있습니다. 로그인 토큰이 ${count(Math.ceil(seconds / 60))}분 이상 유지되어야 합니다.`,
  ],
  pace: [
    ({ seconds, at = '' }) =>
      `${seconds === undefined ? '입장이 멈춰 있습니다' : `마지막 당첨자의 대기 시간은 ${paceWords().minutes(seconds / 60)}입니다`}. ${timeWords(at)}까지 입장하지 못한 당첨은 만료됩니다.`,
    '입장 속도를 높이거나 기한을 늘려 주세요.',
  ],
  queue: [({ count: n }) => `입장이 멈춰 당첨자 ${count(n)}명이 기다립니다.`, '입장 속도를 정해 주세요.'],
  draw: ['응모가 마감되어 추첨을 기다리고 있습니다.', '추첨하면 당첨자가 정해집니다.'],
  beacon: ['자동 추첨이 되지 않습니다.'],
  no_beacon: ['추첨 난수 서버가 연결되어 있지 않습니다.', '담당자가 직접 추첨해야 합니다.'],
  intake: ['쇼핑몰이 보낸 신청이 제대로 접수되지 않습니다.'],
  intake_doubt: ['접수 토픽 설정이 잘못되었을 수 있습니다.'],

  data_missing: [
    ({ data_fields: fields }) => `쇼핑몰 쿠폰 테이블에 필요한 값이 없습니다${aside(fields)}.`,
    '값을 넣을 때까지 당첨자에게 쿠폰이 발급되지 않습니다.',
  ],
  key_repeats: [
    '쇼핑몰 쿠폰 테이블에는 한 사람의 쿠폰을 한 장만 저장할 수 있습니다.',
    '1인 1장으로 바꾸거나 개발팀에 문의해 주세요.',
  ],
  key_repeats_after_cancel: [
    '취소나 만료 후 다시 받은 쿠폰은 쇼핑몰 쿠폰 테이블에 저장되지 않습니다.',
    '재신청을 막거나 개발팀에 문의해 주세요.',
  ],
  parent_missing: [
    '쇼핑몰에 없는 정책 ID라서 당첨자가 쿠폰을 받지 못합니다.',
    '정책 ID를 고치거나, 쇼핑몰에 그 정책을 먼저 만들어 주세요.',
  ],
  rows_rejected: ['쇼핑몰 쿠폰 테이블에 맞지 않아 당첨자가 쿠폰을 받지 못할 수 있습니다.'],
  key_shared: [
    ({ campaign }) =>
      `같은 쿠폰 정책을 쓰는 이벤트가 있습니다${aside(campaign)}. 양쪽에 당첨된 고객은 한 장만 받습니다.`,
    NEW_POLICY,
  ],
  rows_exist: [
    ({ count: n }) =>
      `쇼핑몰 쿠폰 테이블에 같은 값으로 발급된 쿠폰이 이미 ${n ? `${count(n)}장 ` : ''}있습니다. 이 이벤트의 수량은 여기에 더해집니다. 그 고객은 당첨돼도 새 쿠폰을 받지 못합니다.`,
    NEW_POLICY,
  ],
  rows_unknown: ['쇼핑몰 쿠폰 테이블에 이미 발급된 쿠폰이 있는지 확인하지 못했습니다.', '잠시 후 다시 확인해 주세요.'],
  not_enforced: [
    ({ field = '' }) =>
      `쇼핑몰 테이블에서 바로 사용 처리하는 쿠폰에는 ${UNENFORCED[field] ?? '사용 시작 시각과 사용 수량 한도'} 설정이 적용되지 않습니다.`,
    '결제 과정에서 직접 확인해 주세요.',
  ],
  no_rows: [
    '필요한 값이 없어 이 이벤트의 쿠폰은 쇼핑몰 쿠폰 테이블에 저장되지 않습니다.',
    '상품 판매처럼 쿠폰이 필요 없는 이벤트가 아니라면 값을 입력해 주세요.',
  ],
  codes_ignore_choice: [
    '제휴사 번호는 한 목록에서 나가므로 고객이 고른 것과 다른 경품의 번호를 받을 수 있습니다.',
    '경품마다 이벤트를 따로 만들어 주세요.',
  ],
  stock_in_first_round: ['첫 오픈에 전체 수량이 모두 나갈 수 있습니다.', '하루 수량이나 회차당 수량을 정해 주세요.'],
  periods_shifted: ['추가한 날이 모두 마지막 기간에 들어가, 그동안 한도가 초기화되지 않습니다.', ''],
  never_erased: ['끝나지 않는 이벤트라 보관 기간이 지나도 고객 ID가 파기되지 않습니다.', '종료 시각을 정해 주세요.'],
  end_passed: [({ at = '' }) => `끝나는 시각(${timeWords(at)})이 이미 지나서 아무도 받을 수 없습니다.`, ''],
  opening_passed: [({ at = '' }) => `오픈 시각(${timeWords(at)})이 이미 지났습니다.`, '날짜를 확인해 주세요.'],
  customers_confirm: ['고객이 결제 없이 확정할 수 있습니다.', '‘결제 서버만 확정 가능’을 켜 주세요.'],
  customers_cancel: [
    '고객이 결제한 쿠폰을 언제든 직접 취소할 수 있습니다.',
    '쇼핑몰만 취소하게 하거나 취소 마감 시각을 정해 주세요.',
  ],
  starts_no_saga: [
    ({ field }) => `이 이벤트의 ${field} 값으로 시작하는 사가가 없습니다.`,
    '첫 당첨 전에 개발팀과 값을 확인해 주세요.',
  ],
  coupons_end_early: [
    ({ at = '' }) => `이벤트가 끝나기 전인 ${timeWords(at)}에 쿠폰이 만료되어, 그 뒤에는 아무도 받을 수 없습니다.`,
    '사용 기한을 늦춰 주세요.',
  ],
  rounds_after_end: [
    ({ count: n }) => `종료 시각 뒤의 회차 ${count(n)}개는 열리지 않습니다.`,
    '열어야 한다면 종료 시각을 지우거나 늦춰 주세요.',
  ],
  except_outside: [
    ({ dates }) => `쉬는 날 ${dates?.join(', ')}이 이벤트 기간 밖에 있습니다.`,
    '연도와 월을 확인해 주세요.',
  ],
  date_without_round: [
    ({ dates }) => `${dates?.join(', ')}에는 열리는 회차가 없어, 이 날짜의 설정은 적용되지 않습니다.`,
    '연도와 월, 시각을 확인해 주세요.',
  ],
  open_on_days_off: ['쉬는 요일에도 계속 열려 있습니다.', '‘자정이 지나도 다음 회차까지 열기’를 꺼 주세요.'],
  stock_unreachable: [
    ({ units, stock }) => `한도 때문에 ${count(stock)}장 중 ${count(units)}장만 나갈 수 있습니다.`,
    '전체 수량을 줄이거나 한도를 늘려 주세요.',
  ],
  stock_below_limits: [
    ({ stock, limits_total: sum }, unit) =>
      `전체 수량 ${count(stock)}장이 ${unit === 'day' ? '날짜별' : '회차·항목별'} 수량의 합계 ${count(sum)}장보다 적습니다.`,
    '일부는 정한 수량보다 적게 나갑니다.',
  ],
  differs_from_file: [({ field }) => `${field} 설정이 파일과 다릅니다. 파일에서 고치지 않은 설정은 그대로 둡니다.`, ''],
  limit_unreachable: [
    (value) =>
      `‘${koLimit(value)}’ 한도는 효과가 없습니다. ${FIELDS[value.field ?? '']}(${count(value.units)})에 먼저 걸립니다.`,
    '',
  ],
  units_share_code: ['여러 장을 한 번에 받아도 제휴사 번호는 하나만 나갑니다.', ''],
  cannot_return: ['쇼핑몰 쿠폰 테이블에서 쿠폰을 취소할 수 없어 미사용 쿠폰이 재고로 돌아오지 않습니다.'],
  returns_reach_nobody: [
    '쓰지 않은 쿠폰이 신청이 끝난 뒤에야 돌아와서 아무도 다시 받을 수 없습니다.',
    '사용 기한을 줄이거나 다시 발급을 꺼 주세요.',
  ],
  stay_expired: [koExtension, '재고로 돌아갔거나 쇼핑몰이 만료 처리한 쿠폰은 연장되지 않습니다.'],
};

/** `forDevelopers` says that only the server's message has the cause.
 * @param {Schemas['FindingKind']} kind @param {Value} value @param {Unit} unit */
export function koreanWords(kind, value = {}, unit = 'round') {
  const [what, fix] = ko[kind];
  return {
    what: typeof what === 'string' ? what : what(value, unit),
    fix: fix ?? TELL,
    forDevelopers: fix === undefined,
  };
}

/** The risk that a write has accepted. The history stores only its id, which may be of an earlier release.
 * @param {string} name */
export const acceptedRisk = (name) =>
  document.documentElement.lang === 'ko' && Object.hasOwn(ko, name)
    ? koreanWords(/** @type {Schemas['FindingKind']} */ (name)).what
    : name.replaceAll('_', ' ');
