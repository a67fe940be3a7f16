// Texts of the dialogs that act on a campaign.
import { serverNow } from './api.js';
import { timeWords } from './dates.js';
import { count } from './html.js';
import { firstOpening } from './rules-rounds.js';

const koLeft = (c) => `${c.counts.left_is_bound ? '최대 ' : ''}${count(c.counts.left)}장`;
const enLeft = (c) => `${c.counts.left_is_bound ? 'at most ' : ''}${count(c.counts.left)}`;

const opensLater = (row) => Date.parse(row.opens_at) > serverNow();

const koCoupons = (c) =>
  c.counts.won > 0 &&
  (c.redemptions_stopped
    ? '쿠폰 사용은 따로 재개할 때까지 계속 중지됩니다.'
    : `이미 받은 쿠폰 ${count(c.counts.won)}장에는 영향이 없습니다.`);
const enCoupons = (c) =>
  c.counts.won > 0 &&
  (c.redemptions_stopped
    ? 'Redemptions stay stopped until you resume them.'
    : `Coupons that customers have (${count(c.counts.won)}) are not affected.`);

const koQueue = (c) =>
  c.queued &&
  (c.pace_per_minute === 0
    ? `입장 대기 중인 당첨자 ${count(c.queued)}명은 라이브 화면에서 입장을 재개할 때까지 기다립니다.`
    : `입장 대기 중인 당첨자 ${count(c.queued)}명은 계속 입장합니다. 입장은 라이브 화면에서 멈출 수 있습니다.`);
const enQueue = (c) =>
  c.queued &&
  (c.pace_per_minute === 0
    ? `Queued winners (${count(c.queued)}) wait until you admit them on the Live page.`
    : `Queued winners (${count(c.queued)}) are still admitted. You can hold them on the Live page.`);

const koReopens = (at) => `${timeWords(at)}에 자동으로 다시 열립니다. 고객에게는 남은 시간을 보여 줍니다.`;
const enReopens = (at) => `It reopens on ${timeWords(at)}. Customers see a countdown.`;

const ko = {
  no: '돌아가기',
  choose: '골라 주세요',
  day: '날짜',
  allDays: '남은 기간 전체',
  round: '회차',
  roundHint: (n) => `비워 두면 모든 회차에 적용합니다. ${n}회차부터 고를 수 있습니다.`,
  incomplete: '빈칸을 올바르게 채우면 예상 결과가 나옵니다.',
  counting: '영향을 확인하고 있습니다.',
  left: koLeft,
  reopens: koReopens,
  publish: {
    title: '이벤트를 게시하시겠습니까?',
    yes: '게시',
    done: '게시했습니다',
    effects: (c, { total }) => [
      '링크가 열리고, 고객이 이벤트 페이지를 볼 수 있습니다.',
      opensLater(total)
        ? `${timeWords(total.opens_at)}에 열립니다.`
        : '첫 당첨자가 나오면 바꿀 수 없는 설정이 있습니다.',
    ],
  },
  delete: {
    title: '임시 저장한 이벤트를 삭제하시겠습니까?',
    yes: '삭제',
    done: '삭제했습니다',
    effects: (c) => [
      '설정과 이벤트 페이지가 삭제됩니다. 되돌릴 수 없습니다.',
      c.imported_codes && '등록한 쿠폰 번호도 삭제됩니다. 다른 이벤트에 다시 등록할 수 있습니다.',
    ],
    refusals: { no_effect: '게시했거나 쿠폰을 발급한 이벤트는 삭제할 수 없습니다. 대신 종료해 주세요.' },
  },
  pause: {
    title: '이벤트를 일시정지하시겠습니까?',
    yes: '일시정지',
    done: '일시정지했습니다',
    until: '다시 열 시각 (정하지 않았으면 비워 두세요)',
    effects: (c, { until }) => [
      `새 신청을 받지 않습니다. ${until ? koReopens(until) : '고객에게는 일시정지 중이라고 안내합니다.'}`,
      !until && c.reopens_at && '예약해 둔 재오픈은 취소됩니다.',
      koCoupons(c),
      c.counts.left === 0
        ? '취소나 미결제로 돌아오는 수량은 새 고객에게 발급하지 않습니다.'
        : `남은 수량 ${koLeft(c)}은 다시 열 때까지 발급하지 않습니다.`,
      c.held > 0 && '결제 기한은 계속 흐릅니다.',
      c.waitlist > 0 && '이미 대기 중인 고객은 돌아온 수량을 계속 받습니다.',
      koQueue(c),
      c.rounds && '일시정지해도 일정은 뒤로 밀리지 않습니다.',
    ],
  },
  resume: {
    title: '이벤트를 다시 여시겠습니까?',
    yes: '다시 열기',
    done: '다시 열었습니다',
    until: '다시 열 시각 (비워 두면 지금)',
    effects: (c, { hasOpened, until }) => [
      until && koReopens(until),
      !until && !hasOpened && `예정대로 ${timeWords(firstOpening(c))}에 열립니다.`,
      !until && hasOpened && (c.rounds ? '일정에 따라 다시 신청을 받습니다.' : '지금부터 다시 신청을 받습니다.'),
      !until && c.reopens_at && `${timeWords(c.reopens_at)}까지 예정했던 일시정지를 지금 끝냅니다.`,
      `남은 수량은 ${koLeft(c)}입니다.`,
    ],
  },
  settle: {
    title: '복원한 이벤트를 다시 여시겠습니까?',
    yes: '다시 열기',
    done: '다시 열었습니다',
    units: '남겨 둘 수량',
    effects: (c, { units }) => [
      `백업에 없는 당첨이 최대 ${count(c.may_be_missing)}건 있을 수 있습니다.`,
      `그 고객을 위해 ${count(Math.min(units, c.may_be_missing))}장은 발급하지 않고 남겨 둡니다.`,
      '복원 때 열려 있던 선택지와 회차의 한도에서도 같은 수량을 남겨 둡니다.',
      ...(c.hold_seconds ? ['유실된 결제를 먼저 다시 확정해 주세요. 확정하지 않으면 다른 고객에게 넘어갑니다.'] : []),
    ],
  },
  close: {
    title: '이벤트를 종료하시겠습니까?',
    yes: '이벤트 종료',
    done: '종료했습니다',
    effects: (c) => [
      `${c.rounds ? '남은 일정까지 모두' : '이벤트가'} 끝나고, 더는 신청을 받지 않습니다. 다시 열 수 없습니다.`,
      koCoupons(c),
      c.held > 0 && `결제를 기다리는 ${count(c.held)}건은 기한 안에 결제하면 쿠폰을 받습니다.`,
      c.waitlisted && `대기 중인 고객 ${count(c.waitlisted)}명은 쿠폰을 받지 못합니다.`,
      koQueue(c),
    ],
  },
  codesMissing: (imported, stock) =>
    `쿠폰 번호가 ${stock ? `${count(stock - imported)}개 ` : ''}부족합니다. 등록된 번호는 ${count(imported)}개입니다. ` +
    '이벤트의 개요 탭에서 번호를 먼저 등록해 주세요.',
  refusals: {
    changed_meanwhile:
      '그사이 다른 곳에서 이벤트를 바꿔서 처리하지 않았습니다. 화면을 새로고침해 확인한 뒤 다시 시도해 주세요.',
    closes_at: '종료 시각이 이미 지났습니다. 내용 수정에서 일정을 바꾼 뒤 게시해 주세요.',
    rounds: '모든 회차가 이미 지났습니다. 내용 수정에서 일정을 바꾼 뒤 게시해 주세요.',
    valid_until: '쿠폰 사용 기한이 이미 지났습니다. 내용 수정에서 기한을 바꾼 뒤 게시해 주세요.',
    opens_at: '오픈 시각이 이미 지났습니다. 내용 수정에서 일정을 바꾼 뒤 게시해 주세요.',
    until:
      '다시 열 시각은 지금보다 뒤, 종료나 응모 마감보다 앞이어야 합니다. 급하면 시각을 비우고 일시정지하세요. 더 늦게 열려면 내용 수정에서 종료를 먼저 늦춰 주세요.',
    closed: '이미 종료된 이벤트입니다.',
    stock_limit: '이 이벤트에는 그만큼 추가할 수 없습니다. 수량을 줄이거나 새 이벤트를 만들어 주세요.',
    wins_may_be_missing: '복원한 당첨 내역을 아직 데이터베이스와 비교하지 못했습니다. 잠시 뒤에 다시 시도해 주세요.',
    idempotency_key_reused: '앞서 누른 요청이 이미 처리되었습니다. 창을 닫고 새로고침해 수량을 확인해 주세요.',
    lost: '서버의 응답을 받지 못해 처리되었는지 알 수 없습니다. 한 번 더 눌러 주세요. 두 번 처리되지 않습니다.',
  },
};

const en = {
  no: 'Go back',
  choose: 'Choose',
  day: 'Day',
  allDays: 'All remaining days',
  round: 'Round',
  roundHint: (n) => `Leave it empty for all rounds. You can name round ${n} or a later one.`,
  incomplete: 'Complete the fields to see the effects.',
  counting: 'Checking the effects.',
  left: enLeft,
  reopens: enReopens,
  publish: {
    title: 'Publish this event?',
    yes: 'Publish',
    done: 'Published',
    effects: (c, { total }) => [
      'Its link starts to work, and customers can see its page.',
      opensLater(total)
        ? `Claims open on ${timeWords(total.opens_at)}.`
        : 'Some settings are fixed from the first win on.',
    ],
  },
  delete: {
    title: 'Delete this draft?',
    yes: 'Delete',
    done: 'Deleted',
    effects: (c) => [
      'Its settings and its page are deleted. This cannot be undone.',
      c.imported_codes && 'Its imported codes are removed too. You can import them into another event.',
    ],
    refusals: { no_effect: 'This event is published or has coupons, so it cannot be deleted. End it instead.' },
  },
  pause: {
    title: 'Pause this event?',
    yes: 'Pause',
    done: 'Paused',
    until: 'Reopen at (leave empty if undecided)',
    effects: (c, { until }) => [
      `New claims are refused. ${until ? enReopens(until) : 'Customers are told about the pause.'}`,
      !until && c.reopens_at && 'The scheduled reopening is cancelled.',
      enCoupons(c),
      c.counts.left === 0
        ? 'Cancelled and unpaid units are kept from newcomers.'
        : `The rest (${enLeft(c)}) is kept until you resume.`,
      c.held > 0 && 'Payment deadlines keep running.',
      c.waitlist > 0 && 'People on the waitlist still get units that come back.',
      enQueue(c),
      c.rounds && 'The pause does not move the schedule.',
    ],
  },
  resume: {
    title: 'Resume this event?',
    yes: 'Resume',
    done: 'Resumed',
    until: 'Reopen at (leave empty to reopen immediately)',
    effects: (c, { hasOpened, until }) => [
      until && enReopens(until),
      !until && !hasOpened && `It opens as planned, on ${timeWords(firstOpening(c))}.`,
      !until &&
        hasOpened &&
        (c.rounds ? 'Customers can claim again as scheduled.' : 'Customers can claim again at once.'),
      !until && c.reopens_at && `The pause ends now, and not on ${timeWords(c.reopens_at)}.`,
      `Coupons left: ${enLeft(c)}.`,
    ],
  },
  settle: {
    title: 'Resume this event after the restore?',
    yes: 'Resume',
    done: 'Resumed',
    units: 'Coupons to keep unsold',
    effects: (c, { units }) => [
      `Up to ${count(c.may_be_missing)} wins may be missing from the backup.`,
      `Coupons that stay unsold for these customers: ${count(Math.min(units, c.may_be_missing))}.`,
      'Each choice and round that was open at the restore keeps as many unsold.',
      ...(c.hold_seconds ? ['Confirm lost payments again first. Otherwise their coupons go to other customers.'] : []),
    ],
  },
  close: {
    title: 'End this event?',
    yes: 'End event',
    done: 'The event has ended',
    effects: (c) => [
      `Nobody can claim any more${c.rounds ? ', now or later' : ''}. It cannot be opened again.`,
      enCoupons(c),
      c.held > 0 && `Open reservations (${count(c.held)}) can still be paid until their deadlines.`,
      c.waitlisted && `People on the waitlist (${count(c.waitlisted)}) get nothing.`,
      enQueue(c),
    ],
  },
  codesMissing: (imported, stock) =>
    `There are too few coupon codes: ${count(imported)}${stock ? ` of ${count(stock)}` : ''}. ` +
    'Add codes in the event’s Overview tab first.',
  refusals: {
    changed_meanwhile: 'Nothing was done, because the event was changed elsewhere. Reload the page, and look again.',
    closes_at: 'The end has passed. Edit the dates, then publish.',
    rounds: 'All rounds have passed. Edit the dates, then publish.',
    valid_until: 'The coupons would have expired already. Edit their last day, then publish.',
    opens_at: 'The opening time has passed. Edit the dates, then publish.',
    until:
      'Choose a future time before the event or its entries end. For a later one, pause without a time, and edit the end.',
    closed: 'This event has ended already.',
    stock_limit: 'This event cannot have so many coupons. Add fewer, or create a new event.',
    wins_may_be_missing: 'The restored wins have not been compared with the database yet. Try again in a moment.',
    idempotency_key_reused: 'Your earlier request has worked. Go back, reload, and check the stock.',
    lost: 'The server has not responded, so this may not be done. Press again: it counts only once.',
  },
};

export const words = { ko, en };
