// Texts of personal links.
import { count } from './html.js';

/** @param {number} n @param {string} noun */
const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

const KO_START_OVER =
  '열을 잘못 골랐는데 이미 참여한 고객이 있다면, 이 이벤트를 종료하고 복사해 새로 열어 주세요. 복사본에는 남은 수량과 새 오픈 시각을 입력하고, 새 명단에서는 당첨자를 빼 주세요.';
const EN_START_OVER =
  'If the column was wrong and customers have taken part, end this event and copy it. Give the copy the remaining stock and a new opening, and leave the winners out of the new list.';

const ko = {
  title: '개인 링크',
  lead: '고객마다 로그인 없이 열리는 링크를 만들어 카카오톡이나 문자로 보낼 수 있습니다. 링크를 가진 사람은 누구나 그 고객의 쿠폰을 받을 수 있습니다.',
  file: '고객 명단 (엑셀, CSV)',
  list: '또는 전화번호나 고객 ID를 한 줄에 하나씩',
  read: '명단 확인',
  firstRows: '명단의 앞부분',
  /** @type {Record<string, string>} */
  labels: {
    sheet: '명단이 있는 시트',
    separator: '열을 나누는 문자',
    skip_lines: '열 이름이 있는 행',
    column: '고객을 구별할 열',
    id_kind: '값의 종류',
  },
  choose: '선택',
  noHeader: '없음',
  identity: '순번 열은 고르지 마세요. 이 열의 값이 다르면 다른 고객으로 봅니다. 다음 명단에서도 같은 열을 골라 주세요.',
  lines: (/** @type {number[]} */ lines) => `${lines.join(', ')}행`,
  line: (/** @type {number} */ line) => `${count(line)}행`,
  people: (/** @type {number} */ n) => `고객 ${count(n)}명의 링크를 만듭니다`,
  shortened: (/** @type {number} */ n) => `엑셀의 한도보다 긴 칸 ${count(n)}개는 앞부분만 담깁니다.`,
  effect: '명단의 마지막 열에 링크를 붙인 엑셀 파일을 드립니다. 메시지는 보내지 않습니다.',
  hasWinners: '이미 당첨된 고객이 있습니다',
  winAgain: '이전 명단과 다른 열로 링크를 만들면 모두 새 고객이 되어, 당첨자도 또 받을 수 있습니다.',
  startOver: KO_START_OVER,
  download: '링크 파일 내려받기',
  done: (/** @type {number} */ n) =>
    `고객 ${count(n)}명의 링크를 내려받았습니다. 개인정보가 있으니 메시지를 보낸 뒤에는 파일을 지워 주세요.`,
  kinds: { phone: '전화번호', email: '이메일', member: '회원 번호나 ID' },
  leftOut: (/** @type {number} */ n) => `${count(n)}개 행은 링크 칸을 비워 둡니다. 메시지를 보낼 때 빼 주세요.`,
  group: (/** @type {string} */ name, /** @type {number} */ n) => `${name} ${count(n)}개`,
  leftOutAs: {
    empty_cell: ['빈칸', ''],
    not_a_user: ['쓸 수 없는 값', '형식이 다르거나, *로 가렸거나, ‘없음’처럼 칸만 채운 값입니다.'],
    changed_by_excel: ['엑셀이 바꾼 값', '엑셀에 보이는 값이 맞다면 CSV로 저장해 올려 주세요.'],
    shared_id: ['중복', '처음 나온 행에만 링크를 넣습니다.'],
    hidden_rows: ['숨긴 행', '포함하려면 숨기기와 필터를 풀고 다시 올려 주세요.'],
  },
  /** @type {Record<string, string>} */
  reasons: {
    skip_lines: '‘이름’, ‘전화번호’ 같은 열 이름이 적힌 행을 골라 주세요. 없으면 ‘없음’을 고르세요.',
    column: '고객을 구별할 열을 골라 주세요.',
    id_kind: '값의 종류를 골라 주세요. 링크를 만든 뒤에는 바꿀 수 없습니다.',
    other_kind: `이전 명단과 같은 값의 종류를 골라 주세요. 이전 선택이 틀렸고 아직 아무도 참여하지 않았다면 모든 링크를 폐기한 뒤 바꿀 수 있습니다. ${KO_START_OVER}`,
    all_left_out:
      '이 열에는 쓸 수 있는 값이 없습니다. 열과 종류를 확인해 주세요. 맞게 골랐다면 CSV로 저장해 올려 보세요.',
    no_codes: '명단에 고객이 없습니다. 파일을 고르거나 명단을 붙여 넣어 주세요.',
    unreadable: '파일을 읽을 수 없습니다. 암호 없이 xlsx나 CSV로 다시 저장해 주세요.',
    open_quote: '따옴표가 닫히지 않았습니다. 파일을 고쳐 주세요.',
    too_large: '명단이 너무 큽니다. 10만 행 이하로 나누고, 필요 없는 열은 지워 주세요.',
  },
  /** @type {Record<string, string>} */
  obstacles: {
    url: '고객이 접속하는 주소를 몰라 링크를 만들 수 없습니다. 이벤트 링크에서 주소를 먼저 입력해 주세요.',
    require:
      '등급이나 기기 같은 고객 정보가 필요한 이벤트에는 개인 링크를 쓸 수 없습니다. 그 조건과 한도가 없는 이벤트를 만들고, 대상 고객만 명단에 넣어 주세요.',
    link_users:
      '이 고객에게 만든 링크가 없어 아무것도 폐기하지 않았습니다. 이벤트와 고객을 확인해 주세요. 백업에서 복원한 뒤라면 명단을 다시 올린 다음 폐기해 주세요.',
    state: '종료된 이벤트라서 기한이 남은 쿠폰을 가진 고객에게만 링크를 만들 수 있습니다.',
    backend_only: '이 서버는 쇼핑몰 서버를 거친 신청만 받습니다. 개발팀에 --links-only나 로그인 설정을 요청해 주세요.',
  },
  withdrawOne: '한 사람 링크 폐기',
  withdrawAll: '모든 링크 폐기',
  withdraw: '링크 폐기',
  askOne: '이 고객의 링크를 폐기하시겠습니까?',
  askAll: '모든 개인 링크를 폐기하시겠습니까?',
  user: '전화번호나 고객 ID',
  userHint: '명단에서 고객을 구별한 값을 입력해 주세요. 전화번호의 하이픈은 없어도 됩니다.',
  effects: [
    '이미 보낸 링크는 즉시 열리지 않습니다. 되돌릴 수 없습니다.',
    '이미 받은 쿠폰은 취소되지 않습니다. 고객이 쿠폰을 보려면 새 링크가 필요합니다.',
  ],
  canRenew: '명단을 다시 올리면 새 링크가 나옵니다.',
  withdrawn: (/** @type {string} */ user) => `${user} 고객의 링크를 폐기했습니다.`,
  ofEnded: '종료된 이벤트의 링크입니다. 진행 중인 이벤트의 링크는 그대로 열립니다.',
  allWithdrawn: '모든 링크를 폐기했습니다.',
  badUser: '고객 ID로 쓸 수 없는 값입니다. 다시 확인해 주세요.',
  lost: '서버의 응답을 받지 못해 폐기되었는지 알 수 없습니다. 한 번 더 눌러 주세요.',
};

/** @type {typeof ko} */
const en = {
  title: 'Personal links',
  lead: 'Each customer gets a link that needs no login, for a message by KakaoTalk or SMS. Whoever has a link can get that customer’s coupon.',
  file: 'List of customers (Excel, CSV)',
  list: 'Or paste one phone number or customer id on each line',
  read: 'Check list',
  firstRows: 'First rows of the list',
  labels: {
    sheet: 'Sheet with the list',
    separator: 'Separator of the columns',
    skip_lines: 'Row with the column names',
    column: 'Id column',
    id_kind: 'Kind of id',
  },
  choose: 'Choose',
  noHeader: 'None',
  identity:
    'Each id in this column is one customer, so a row number will not do. Choose the same column in later lists.',
  lines: (lines) => `${lines.length === 1 ? 'Row' : 'Rows'} ${lines.join(', ')}`,
  line: (line) => `Row ${count(line)}`,
  people: (n) => `Links for ${counted(n, 'customer')}`,
  shortened: (n) => `Excel has room for only the beginning of ${counted(n, 'long cell')}.`,
  effect: 'You get your list as a workbook, with the links in a last column. No message is sent.',
  hasWinners: 'This event already has winners',
  winAgain: 'Ids from another column than before are new customers, so winners can win again.',
  startOver: EN_START_OVER,
  download: 'Download the links',
  done: (n) =>
    `The links of ${counted(n, 'customer')} are downloaded. The file has personal data, so delete it after sending.`,
  kinds: { phone: 'Phone', email: 'E-mail', member: 'Member id' },
  leftOut: (n) => `The link stays empty in ${counted(n, 'row')}. Skip such rows when you send messages.`,
  group: (name, n) => `${name}: ${count(n)}`,
  leftOutAs: {
    empty_cell: ['Empty', ''],
    not_a_user: ['Invalid', 'Of another kind, masked with *, or a filler such as “none”.'],
    changed_by_excel: ['Damaged by Excel', 'If Excel shows the right value, save the file as CSV.'],
    shared_id: ['Duplicate', 'Only the first row with an id gets the link.'],
    hidden_rows: ['Hidden', 'To include these rows, unhide them and upload the file again.'],
  },
  reasons: {
    skip_lines: 'Choose the row with the column names, such as “Name” and “Phone”, or else “None”.',
    column: 'Choose the column that identifies a customer.',
    id_kind: 'Choose the kind of id. You cannot change it once the event has links.',
    other_kind: `Choose the same kind of id as for the earlier list. If that was wrong and nobody has taken part, withdraw all links to change it. ${EN_START_OVER}`,
    all_left_out:
      'This column has no valid id. Check the column and its kind. If both are right, save the file as CSV.',
    no_codes: 'The list has no customers. Choose a file, or paste them.',
    unreadable: 'The file cannot be read. Save it as xlsx or CSV, without a password.',
    open_quote: 'A quotation mark is not closed. Correct the file.',
    too_large: 'The list is too large. Split it into files of up to 100,000 rows, without needless columns.',
  },
  obstacles: {
    url: 'Links need the address at which customers open the event. Enter it under “Link to the event”.',
    require:
      'This event needs facts such as a grade or a device, which a link cannot carry. Make one without them, and list only eligible customers.',
    link_users:
      'This customer has no link, so nothing was withdrawn. Check the event and the customer. After a restore, upload the list again first.',
    state: 'The event has ended, so only customers whose coupons have not expired can get links.',
    backend_only:
      'This server takes claims only from your shop’s backend. Ask your developers for --links-only, or a login.',
  },
  withdrawOne: 'Withdraw one link',
  withdrawAll: 'Withdraw all links',
  withdraw: 'Withdraw link',
  askOne: 'Withdraw this customer’s link?',
  askAll: 'Withdraw all personal links?',
  user: 'Phone number or customer id',
  userHint: 'Type what names the customer in your list. A phone number needs no hyphens.',
  effects: [
    'What you have sent stops working at once. This cannot be undone.',
    'Coupons stay valid. A customer needs a new link to see one.',
  ],
  canRenew: 'Upload the list again to get new links.',
  withdrawn: (user) => `The link of ${user} is withdrawn.`,
  ofEnded: 'This event has ended. Links to running events still work.',
  allWithdrawn: 'All links are withdrawn.',
  badUser: 'This cannot be a customer’s id. Check it.',
  lost: 'The server has not responded, so the link may still work. Press again.',
};

export const linkWords = () => (document.documentElement.lang === 'ko' ? ko : en);
