// Texts of personal links.
import { count } from './html.js';

/** @param {number} n @param {string} noun */
const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

const ko = {
  title: '개인 링크',
  lead: '고객마다 로그인 없이 열리는 링크를 만들어 카카오톡이나 문자로 보낼 수 있습니다. 링크를 가진 사람은 누구나 그 고객의 쿠폰을 받을 수 있습니다.',
  file: '고객 명단 (엑셀, CSV)',
  list: '또는 전화번호나 고객 ID를 한 줄에 하나씩',
  read: '명단 확인',
  column: '고객을 구별할 열',
  nthColumn: (/** @type {number} */ number, name = '') => `${number}열 ${name}`.trim(),
  line: (/** @type {number} */ line) => `${count(line)}행`,
  people: (/** @type {number} */ n) => `고객 ${count(n)}명의 링크를 만듭니다`,
  repeated: (/** @type {number} */ n) => `앞의 행과 고객이 같은 행 ${count(n)}개에는 같은 링크를 넣습니다.`,
  shortened: (/** @type {number} */ n) => `내용이 긴 칸 ${count(n)}개는 앞부분(한글 65자)만 담깁니다.`,
  effect: '명단의 마지막 열에 링크를 붙인 엑셀 파일을 드립니다. 메시지는 보내지 않습니다.',
  isHeader: '첫 행은 제목입니다',
  download: '링크 파일 내려받기',
  done: (/** @type {number} */ n) =>
    `고객 ${count(n)}명의 링크를 내려받았습니다. 개인정보가 있으니 메시지를 보낸 뒤에는 파일을 지워 주세요.`,
  /** @type {Record<string, string>} */
  accept: {
    hidden_rows: '포함하기',
    open_quote: '여러 줄로 쓴 칸입니다',
    shifted_cells: '값이 맞습니다',
    changed_by_excel: '값이 맞습니다',
    changed_id: '새 링크 만들기',
    other_column: '새 고객이 맞습니다',
    similar_id: '서로 다른 고객입니다',
    changed_row: '같은 고객입니다',
  },
  thisRow: (/** @type {string} */ answer) => `이 행: ${answer}`,
  acceptAll: '이런 행 모두 그대로 받기',
  leaveOut: '이런 행은 빼기',
  leftOut: (/** @type {number} */ n) => `링크 없이 파일에서 빠지는 행 ${count(n)}개`,
  accepted: (/** @type {number} */ n) => `맞다고 답해서 링크를 받는 행 ${count(n)}개. 모두 맞는지 확인해 주세요.`,
  kinds: { phone: '전화번호', email: '이메일 주소', member: '회원 번호나 ID' },
  areMembers: '회원 ID가 맞습니다',
  fixedKind: (/** @type {string} */ kind) =>
    `이 이벤트는 ${kind}로 고객을 구별합니다. 다음 명단에서도 같은 열을 골라 주세요.`,
  /** @type {Record<string, string>} */
  doubts: {
    total: '합계 행',
    hidden_rows: '숨긴 행',
    open_quote: '여러 줄로 된 칸',
    shifted_cells: '칸 수가 다름',
    changed_by_excel: '엑셀이 바꾼 값',
    empty_cell: '고객 없음',
    not_a_user: '형식이 맞지 않음',
    changed_id: '다른 값으로 명단에 있던 고객',
    other_column: '다른 열의 값으로 링크를 받음',
    similar_id: '비슷한 ID가 있음',
    shared_id: '앞의 행과 값이 겹침',
    changed_row: '이전 명단과 내용이 다름',
  },
  /** @type {Record<string, string>} */
  reasons: {
    column: '고객을 구별할 열을 골라 주세요. 전화번호나 고객 ID가 좋습니다.',
    sheet: '명단이 있는 시트를 골라 주세요.',
    hidden_rows: '숨겼거나 필터로 가린 행이 있습니다. 보이는 고객만 보내려면 새 파일에 복사해 주세요.',
    empty_cell: '고객 칸이 비어 있거나 고객을 구별할 수 없는 값입니다.',
    changed_by_excel:
      '엑셀이 바꾼 값으로 보입니다. 화면의 값이 맞다면 CSV로 저장해 올려 주세요. 아니라면 열의 서식을 텍스트로 바꾸고 원래 값을 다시 넣어 주세요.',
    id_kind: '이 열의 값이 무엇인지 골라 주세요. 링크를 만든 뒤에는 바꿀 수 없습니다.',
    other_kind: '이 이벤트는 다른 값으로 고객을 구별합니다. 이전 명단과 같은 열을 골라 주세요.',
    member_ids:
      '이 이벤트는 회원 ID로 고객을 구별하는데, 이 열은 전화번호나 이메일로 보입니다. 한 사람이 링크를 두 개 받지 않도록 이전 명단과 같은 열을 골라 주세요.',
    shifted_cells: '이 행은 칸 수가 달라서 다른 열의 값일 수 있습니다. 주소 등에 쉼표가 있는지 확인해 주세요.',
    changed_id:
      '앞의 행이나 이전 명단에 회원 번호, 연락처 등이 같고 이 값은 다른 고객이 있습니다. 번호가 바뀐 같은 고객이라면 링크를 두 개 받게 됩니다.',
    similar_id:
      '대소문자, 기호, 앞자리 0만 다른 ID가 앞의 행이나 이전 명단에 있습니다. 같은 고객이라면 링크를 두 개 받게 됩니다.',
    shared_id:
      '다른 고객으로 보이는 앞의 행에 같은 값이 있습니다. 두 사람이 쿠폰 하나를 받지 않도록 값을 고치거나 이 행을 빼 주세요.',
    changed_row:
      '이전 명단에서는 이 값의 이름이나 나머지 칸이 달랐습니다. 서로 다른 고객이라면 두 사람이 쿠폰 하나를 받게 됩니다.',
    not_a_user:
      '이 이벤트에서 고객을 구별하는 값(전화번호, 이메일, ID)의 형식과 맞지 않습니다. 고른 열과 이 행을 확인해 주세요.',
    other_column:
      '이 값과 한 행에 적힌 다른 값으로 이미 링크를 만들었습니다. 한 사람이 링크를 두 개 받지 않도록 이전 명단과 같은 열을 골라 주세요. 아직 아무도 참여하지 않았다면 모든 링크를 회수한 뒤 열을 바꿀 수 있습니다.',
    side_by_side: '고객이 여러 열에 나뉘어 있는 것 같습니다. 한 열로 모으거나, 열 제목을 서로 다르게 고쳐 주세요.',
    all_left_out: '모든 행이 빠져서 링크를 만들 고객이 없습니다.',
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
      '이 고객에게 만든 링크가 없어 아무것도 회수하지 않았습니다. 이벤트와 고객을 확인해 주세요. 백업에서 복원한 뒤라면 명단을 다시 올린 다음 회수해 주세요.',
    state: '종료된 이벤트라서 기한이 남은 쿠폰을 가진 고객에게만 링크를 만들 수 있습니다.',
    backend_only:
      '이 서버는 쇼핑몰 서버를 거친 신청만 받습니다. 개발팀에 --backend-only 설정을 확인해 달라고 요청해 주세요.',
  },
  withdrawOne: '한 사람 링크 회수',
  withdrawAll: '모든 링크 회수',
  withdraw: '링크 회수',
  ofPerson: '링크가 다른 사람에게 넘어갔다면 회수해 주세요. 이 이벤트의 링크만 회수합니다.',
  askOne: '이 고객의 링크를 회수하시겠습니까?',
  askAll: '모든 개인 링크를 회수하시겠습니까?',
  user: '전화번호나 고객 ID',
  userHint: '명단에서 고객을 구별한 값을 입력해 주세요. 전화번호의 하이픈은 없어도 됩니다.',
  effects: [
    '이미 보낸 링크는 즉시 열리지 않습니다. 되돌릴 수 없습니다.',
    '이미 받은 쿠폰은 취소되지 않습니다. 고객이 쿠폰을 보려면 새 링크가 필요합니다.',
  ],
  canRenew: '명단을 다시 올리면 새 링크가 나옵니다.',
  withdrawn: (/** @type {string} */ user) => `${user} 고객의 링크를 회수했습니다.`,
  ofEnded: '종료된 이벤트의 링크입니다. 진행 중인 이벤트의 링크는 그대로 열립니다.',
  allWithdrawn: '모든 링크를 회수했습니다.',
  badUser: '고객 ID로 쓸 수 없는 값입니다. 다시 확인해 주세요.',
  lost: '서버의 응답을 받지 못해 회수되었는지 알 수 없습니다. 한 번 더 눌러 주세요.',
};

/** @type {typeof ko} */
const en = {
  title: 'Personal links',
  lead: 'Each customer gets a link that needs no login, for a message by KakaoTalk or SMS. Whoever has a link can get that customer’s coupon.',
  file: 'List of customers (Excel, CSV)',
  list: 'Or paste one phone number or customer id on each line',
  read: 'Check list',
  column: 'Column that names the customer',
  nthColumn: (number, name = '') => `Column ${number} ${name}`.trim(),
  line: (line) => `Row ${count(line)}`,
  people: (n) => `Links for ${counted(n, 'customer')}`,
  repeated: (n) => `Rows that repeat a customer get the same link: ${count(n)}.`,
  shortened: (n) => `The workbook has only the first 200 bytes of ${counted(n, 'long cell')}.`,
  effect: 'You get your list as a workbook, with the links in a last column. No message is sent.',
  isHeader: 'The first row is a header',
  download: 'Download the links',
  done: (n) =>
    `The links of ${counted(n, 'customer')} are downloaded. The file has personal data, so delete it after sending.`,
  accept: {
    hidden_rows: 'Include it',
    open_quote: 'The cell has several lines',
    shifted_cells: 'The value is right',
    changed_by_excel: 'The value is right',
    changed_id: 'Make a new link',
    other_column: 'It is a new customer',
    similar_id: 'They are different customers',
    changed_row: 'It is the same customer',
  },
  thisRow: (answer) => `This row: ${answer}`,
  acceptAll: 'Accept all such rows',
  leaveOut: 'Skip such rows',
  leftOut: (n) => `Left out of the file, without a link: ${counted(n, 'row')}`,
  accepted: (n) => `With a link because of your answer: ${counted(n, 'row')}. Check them.`,
  kinds: { phone: 'Phone numbers', email: 'E-mail addresses', member: 'Member numbers or ids' },
  areMembers: 'They are member ids',
  fixedKind: (kind) => `${kind} name the customers of this event. Choose the same column in later lists.`,
  doubts: {
    total: 'row of sums',
    hidden_rows: 'hidden row',
    open_quote: 'cell with several lines',
    shifted_cells: 'other number of cells',
    changed_by_excel: 'changed by Excel',
    empty_cell: 'no customer',
    not_a_user: 'wrong form',
    changed_id: 'was listed with another value',
    other_column: 'another cell has a link',
    similar_id: 'looks like another id',
    shared_id: 'an earlier row has this value',
    changed_row: 'differs from an earlier list',
  },
  reasons: {
    column: 'Choose the column that names the customer, such as a phone number or an id.',
    sheet: 'Choose the sheet with the list.',
    hidden_rows: 'Some rows are hidden or filtered. For the visible customers only, copy them into a new file.',
    empty_cell: 'This row names no customer.',
    changed_by_excel:
      'Excel seems to have changed this value. If it looks right, save the file as CSV. Otherwise enter it again as text.',
    id_kind: 'Say what this column has. You cannot change it once the event has links.',
    other_kind: 'This event names its customers in another way. Choose the same column as in the earlier list.',
    member_ids:
      'Member ids name the customers of this event, and these look like phone numbers or addresses. Choose the same column as before, or one person gets two links.',
    shifted_cells:
      'This row has another number of cells, so the value may be from another column. Look for a comma in it.',
    changed_id:
      'An earlier row or list has the same member number or details, with another value here. If it is the same customer, they get two links.',
    similar_id:
      'An earlier row or list has an id that differs only in capitals, punctuation or first zeros. If it is the same customer, they get two links.',
    shared_id:
      'An earlier row, which seems to be another customer, has this value. Correct it or skip the row, so that they share no coupon.',
    changed_row:
      'An earlier list had this value with another name or other cells. If these are two customers, they share one coupon.',
    not_a_user: 'This is not the kind of value that names the customers of this event. Check the column and the row.',
    other_column:
      'This value shares a row with one that has a link already. Choose the same column as before, or one person gets two links. If nobody has taken part yet, you can withdraw all links and change the column.',
    side_by_side:
      'The customers seem to be in several columns. Put them into one, or give the columns different names.',
    all_left_out: 'All rows are left out, so nobody gets a link.',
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
    state: 'The event has ended, so only customers whose coupons have not ended can get links.',
    backend_only: 'This server takes claims only from your shop’s backend. Ask your developers about --backend-only.',
  },
  withdrawOne: 'Withdraw one link',
  withdrawAll: 'Withdraw all links',
  withdraw: 'Withdraw link',
  ofPerson: 'Withdraw it if somebody else has got it. Links to other events stay.',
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
  lost: 'The server has not answered, so the link may still work. Press again.',
};

export const linkWords = () => (document.documentElement.lang === 'ko' ? ko : en);
