// Texts of the list of events, and of one event.
import { timeWords } from './dates.js';

const ko = {
  title: '이벤트',
  create: '새 이벤트',
  name: '이벤트',
  state: '상태',
  period: '기간',
  rate: '사용률',
  rateInResults: '결과에서 확인',
  tooManyToSort: (n) => `정렬하려면 검색이나 상태로 ${n}개 이하로 좁혀 주세요.`,
  won: '당첨',
  action: '작업',
  find: '이름으로 찾기',
  all: '전체',
  more: '더 보기',
  none: '아직 이벤트가 없습니다',
  noMatch: '조건에 맞는 이벤트가 없습니다',
  noRecent: '최근 이벤트가 없습니다',
  older: (n) => `끝난 지 30일이 지난 이벤트 ${n}개는 이름으로 찾을 수 있습니다.`,
  reopens: (time) => `${time} 재오픈`,
  whenPublished: '게시하면 즉시 오픈',
  betweenRounds: '진행 중',
  restIsPaused: '남은 수량만 일시정지',
  drawnTooLate: '쿠폰이나 결제 기한이 끝난 뒤에 추첨해서 당첨자가 없습니다.',

  back: '이벤트 목록',
  live: '라이브로 보기',
  results: '결과 보기',
  editor: '내용 수정',
  copy: '이 이벤트 복사',
  actions: {
    publish: '게시',
    pause: '일시정지',
    resume: '다시 열기',
    delete: '삭제',
  },
  /** @type {Record<string, string>} */
  tabs: { overview: '개요', share: '공유', history: '변경 내역', emergency: '긴급 조치' },

  published: '게시했습니다',
  opensBySelf: (time) => `${time}에 자동으로 열립니다. 그때까지 고객에게는 혜택과 남은 시간이 보입니다.`,
  link: '이벤트 링크',
  noLink: '임시 저장한 이벤트에는 아직 열리는 링크가 없습니다. 게시한 뒤에 공유할 수 있습니다.',
  staffLink: '콘솔과 같은 주소입니다. 고객도 이 주소에 접속할 수 있는지 확인해 주세요.',
  noAddress: '이벤트 링크가 아직 없습니다',
  noAddressWhy: '고객이 접속하는 주소를 모릅니다. 주소를 입력하면 링크와 QR 코드가 나옵니다.',
  enterAddress: '주소 입력',
  previewPage: '고객 페이지 미리 보기',
  onlyLinks: '고객 페이지에서는 개인 링크로만 쿠폰을 받을 수 있습니다. 포스터에 넣을 공용 링크나 QR 코드는 없습니다.',
  tryIt: '고객으로 받아 보기',
  tryItCosts: '테스트 고객 한 명의 링크입니다. 이 링크에서 쿠폰을 받으면 실제 쿠폰이 나가고 수량이 줄어듭니다.',
  tryItLocks:
    '당첨이 한 건이라도 나오면 그 쿠폰을 취소해도 일부 설정은 바꿀 수 없습니다. 예를 들어 사용 기한을 줄일 수 없습니다. 설정을 더 고칠 계획이면 이벤트를 복사해서 시험해 주세요.',
  openSample: '고객 페이지 열기',
  scanSample: '휴대폰으로 찍어 보세요. 휴대폰에서 이 주소에 접속할 수 있어야 합니다.',
  onlyHere:
    '이 주소는 이 컴퓨터에서만 열립니다. 휴대폰으로 열려면 공개 주소가 필요합니다. 개발팀에 --public-url 설정을 요청해 주세요.',
  copyLink: '링크 복사',
  qr: 'QR 코드',
  qrOfLink: '이벤트 링크의 QR 코드',
  qrHint: '포스터나 매장 안내문에 넣어 주세요.',
  noQr: 'QR 코드를 만들지 못했습니다. 링크가 300자보다 길면 만들 수 없습니다.',
  saveQr: '이미지 내려받기',
  messenger: '메신저에서는 이렇게 보입니다',
  noPicture: '사진을 넣으면 카드에도 보입니다.',
  noLogin:
    '공용 링크가 필요하면 개발팀에 로그인 연동을 요청해 주세요. 쇼핑몰에서 직접 신청을 받는다면 링크는 필요 없습니다.',
  onlyBackend: '고객은 쇼핑몰의 앱이나 사이트에서 신청합니다. 그 화면의 주소를 공유해 주세요.',
  openToCustomers: '이벤트 페이지 열기',
  askOpenToCustomers: '고객이 이벤트 페이지에서 직접 신청하게 하시겠습니까?',
  openingEffect:
    '로그인한 고객은 누구나 쇼핑몰 서버의 확인을 거치지 않고 신청할 수 있습니다. 이벤트의 참여 조건과 한도는 그대로 적용됩니다.',
  alsoLinks: '개인 링크 관리',
  twoUsers: '한 사람이 링크로 한 번, 로그인해서 또 한 번 받을 수 있습니다',
  twoUsersWhy:
    '명단의 값이 로그인의 회원 ID와 다르면 서로 다른 고객으로 셉니다. 전화번호나 이메일 대신 회원 ID로 링크를 만들어 주세요.',

  checks: '점검',
  ready: '점검을 통과했습니다',
  details: (n) => `개발팀용 점검 내역 (주의 ${n}개)`,
  fix: (n) => `확인할 항목이 ${n}개 있습니다`,

  rehearsal: '오픈 리허설',
  rehearsalLead: (n, scripts) =>
    `가상 고객 ${n}명과 매크로 ${scripts}개가 1초 안에 누르는 상황을 이 서버에서 시험합니다. 실제 쿠폰은 나가지 않고, 기록도 남지 않습니다.`,
  rehearse: '리허설 시작',
  again: '다시 실행',
  running: (n) => `${n}명이 누르는 중입니다`,
  passed: '리허설을 통과했습니다',
  rehearsed: (n, time) =>
    `쿠폰이 정확히 발급되었고, ${n}명 모두 ${time} 안에 응답을 받았습니다. 리허설 데이터는 모두 지웠습니다.`,
  paceKept: (pace) => `입장 속도를 지켰습니다(${pace}).`,
  paceMissed: (pace) => `입장 속도를 지키지 못했습니다(${pace}).`,
  overtaken: '먼저 누르고도 놓친 사람',
  scriptsWin: '매크로가 사람보다 먼저 받아 갑니다',
  scriptsWon: (scripts, won, fair) =>
    `매크로 ${scripts}개가 쿠폰 ${won}장을 받았습니다. 사람과 확률이 같다면 평균 ${fair}장입니다.`,
  scriptsRemedy: '쿠폰의 가치가 크다면 추첨을 쓰세요. 추첨에서는 빨리 눌러도 유리하지 않습니다.',
  scriptsDrawn: '추첨에서는 빨리 눌러도 유리하지 않습니다.',
  failed: '리허설을 통과하지 못했습니다',
  failedWhy: '오픈하기 전에 아래 수치를 개발팀에 전달해 주세요.',
  notRehearsed: '리허설 결과가 없습니다',
  noRehearsalNow: '2분 안에 오픈하는 이벤트가 있거나 다른 리허설이 진행 중입니다. 잠시 뒤에 다시 실행해 주세요.',
  rehearsalError: (error) => `리허설이 중간에 멈췄습니다. 개발팀에 이 내용을 전달해 주세요: ${error}`,
  twice: '중복 발급',
  over: '초과 발급',
  slow: '고객 99%의 응답 시간',

  draw: '추첨',
  drawNow: '추첨하기',
  draws: {
    open: ({ until }, bySelf) =>
      `${timeWords(until)}까지 응모를 받습니다. 그 뒤에 ${bySelf ? '자동으로 추첨합니다' : '이 화면에서 추첨해 주세요'}.`,
    due: (_, bySelf) =>
      bySelf
        ? '응모가 마감되어 곧 자동으로 추첨합니다. 몇 분이 지나도 그대로이면 아래에서 직접 추첨해 주세요.'
        : '응모가 마감되었습니다. 아무도 미리 알 수 없는 추첨 값을 넣으면 당첨자가 정해집니다.',
    drawn: ({ verification = '' }) =>
      `추첨을 마쳤습니다. ${
        {
          verified: 'drand의 서명을 검증했습니다.',
          other_beacon: '별도 추첨 서버의 서명입니다.',
          not_verified: '유효한 서명이 없어 추첨 값은 검증되지 않았습니다.',
        }[verification] ?? ''
      }`,
  },
  drawing: '추첨하고 있습니다. 응모가 많으면 몇 초 걸립니다.',
  signature: '추첨 값의 서명',
  unverified: {
    when: '서명을 구할 수 없을 때',
    advice: '늦게 추첨해도 결과는 같습니다. 서명을 구할 때까지 기다릴 수 없을 때만 직접 정한 값으로 추첨해 주세요.',
    title: '검증 없이 추첨하시겠습니까?',
    effects: [
      '입력한 값으로 당첨자가 바로 정해집니다. 되돌리거나 다시 추첨할 수 없습니다.',
      '운영자가 당첨자를 고르지 않았다는 것을 증명할 수 없게 됩니다.',
      '고객 화면에 ‘검증되지 않은 추첨’이라고 표시됩니다.',
    ],
    seed: '직접 정한 추첨 값',
    seedHint: '영문과 숫자 16~128자. 응모 마감 뒤에 공개된 값처럼 아무도 미리 알 수 없었던 값을 써 주세요.',
    invalid: '추첨 값은 영문과 숫자 16~128자로 입력해 주세요.',
    yes: '검증 없이 추첨',
  },
  usedSeed: '사용한 추첨 값:',
  signatureHint: (round) =>
    `이 추첨에 쓸 값(drand의 ${round}번째 난수)을 열고, 보이는 내용을 모두 복사해 붙여 넣어 주세요.`,
  aboutDrand:
    'drand는 몇 초마다 새 난수를 공개하는 외부 서비스입니다. 응모가 끝난 뒤에 나오는 난수로 추첨하므로 아무도 결과를 미리 알 수 없습니다.',
  otherBeacon:
    '공개된 drand가 아닌 별도의 추첨 서버를 씁니다. 그 서버의 키를 가진 사람은 추첨 값을 미리 알 수 있습니다.',
  drawRefusals: {
    no_signature: '서명이 없어 추첨하지 않았습니다. 서명(signature)은 숫자와 a~f로 된 96자입니다.',
    invalid_request: '이 추첨의 값이 아닙니다. 내용을 빠짐없이 복사했는지 확인해 주세요.',
    not_open: '아직 추첨할 수 없습니다. 잠시 뒤에 다시 시도해 주세요.',
    no_draw: '이미 추첨을 마쳤습니다. 화면을 새로고침해 주세요.',
    closed: '이미 종료된 이벤트입니다.',
  },
};

const en = {
  title: 'Events',
  create: 'New event',
  name: 'Event',
  state: 'State',
  period: 'Dates',
  rate: 'Use rate',
  rateInResults: 'In the results',
  tooManyToSort: (n) => `To sort the list, narrow it to ${n} events or fewer.`,
  won: 'Won',
  action: 'Action',
  find: 'Find by name',
  all: 'All',
  more: 'Show more',
  none: 'No events yet',
  noMatch: 'No matching events',
  noRecent: 'No recent events',
  older: (n) => `Events that ended 30 days ago or earlier: ${n}. Find them by name.`,
  reopens: (time) => `Reopens ${time}`,
  whenPublished: 'When published',
  betweenRounds: 'Running',
  restIsPaused: 'Remaining options paused',
  drawnTooLate: 'There are no winners because the coupons expired or the payment deadline passed before the draw.',

  back: 'All events',
  live: 'Watch live',
  results: 'Results',
  editor: 'Edit',
  copy: 'Copy this event',
  actions: {
    publish: 'Publish',
    pause: 'Pause',
    resume: 'Resume',
    delete: 'Delete',
  },
  tabs: { overview: 'Overview', share: 'Share', history: 'History', emergency: 'Emergency' },

  published: 'Published',
  opensBySelf: (time) => `Claims open on ${time}. Until then, customers see the offer and a countdown.`,
  link: 'Link to the event',
  noLink: 'Publish this draft to get its link.',
  staffLink: 'This link uses the console’s address. Check that customers can reach it.',
  noAddress: 'The event has no link yet',
  noAddressWhy: 'Enter the event page’s public address to get a link and QR code.',
  enterAddress: 'Enter the address',
  previewPage: 'Preview the customer’s page',
  onlyLinks: 'Customers need a personal link to claim a coupon. There is no shared link or QR code.',
  tryIt: 'Try it as a customer',
  tryItCosts: 'The link is for one test customer. Claiming with it takes a real coupon from the stock.',
  tryItLocks:
    'The first win locks some settings, even if you cancel that coupon. For example, you can no longer shorten how long coupons are valid. If you may still make changes, test on a copy of the event.',
  openSample: 'Open the customer’s page',
  scanSample: 'Scan it with a phone that can reach this address.',
  onlyHere:
    'This address works only on this computer. For a phone, ask your developers for a public one (--public-url).',
  copyLink: 'Copy link',
  qr: 'QR code',
  qrOfLink: 'QR code of the link',
  qrHint: 'For a poster, or a sign in the store.',
  noQr: 'Could not create a QR code. The link must be 300 characters or fewer.',
  saveQr: 'Download picture',
  messenger: 'Link preview in chat apps',
  noPicture: 'Add a picture to show it in the preview.',
  noLogin:
    'For a shared link, ask your developers to connect the login. If your shop sends the claims, you need no link.',
  onlyBackend: 'Customers claim in your shop’s own app or site. Share the address of that page.',
  openToCustomers: 'Open the event page',
  askOpenToCustomers: 'Let customers claim on the event page?',
  openingEffect:
    'Every signed-in customer can then claim, without the checks of your shop’s backend. The event’s conditions and limits still apply.',
  alsoLinks: 'Manage personal links',
  twoUsers: 'One person could win twice: with the link, and after signing in',
  twoUsersWhy:
    'They count as two customers unless your list has the login’s member ids. Use these, not phone numbers or e-mail.',

  checks: 'Checks',
  ready: 'All checks passed',
  details: (n) => `Details for developers (warnings: ${n})`,
  fix: (n) => (n === 1 ? '1 issue needs attention' : `${n} issues need attention`),

  rehearsal: 'Rehearsal',
  rehearsalLead: (n, scripts) =>
    `${n} simulated people and ${scripts} bots claim within one second on this server. No real coupons are issued and no data is kept.`,
  rehearse: 'Rehearse the opening',
  again: 'Run again',
  running: (n) => `Simulating ${n} people`,
  passed: 'Rehearsal passed',
  rehearsed: (n, time) =>
    `The right number of coupons was issued, and all ${n} people got a response within ${time}. All rehearsal data has been deleted.`,
  paceKept: (pace) => `Admissions matched the pace (${pace}).`,
  paceMissed: (pace) => `Admissions did not match the pace (${pace}).`,
  overtaken: 'Lost to a later claim',
  scriptsWin: 'Bots have an advantage',
  scriptsWon: (scripts, won, fair) => `${scripts} bots won ${won} of the coupons. Their fair share is ${fair}.`,
  scriptsRemedy: 'If the coupon is valuable, use a draw. Then speed gives no advantage.',
  scriptsDrawn: 'In the draw, speed gives no advantage.',
  failed: 'Rehearsal failed',
  failedWhy: 'Show these figures to your developers before the opening.',
  notRehearsed: 'The rehearsal did not finish',
  noRehearsalNow: 'An event opens within 2 minutes, or another rehearsal is running. Try again later.',
  rehearsalError: (error) => `It stopped early. Tell your developers: ${error}`,
  twice: 'Issued twice',
  over: 'Oversold',
  slow: 'Response time (99% of requests)',

  draw: 'Draw',
  drawNow: 'Draw now',
  draws: {
    open: ({ until }, bySelf) =>
      `People can enter until ${timeWords(until)}. Then ${bySelf ? 'the draw runs automatically' : 'you can run the draw here'}.`,
    due: (_, bySelf) =>
      bySelf
        ? 'Entries are closed, and the draw will run shortly. If it has not started in a few minutes, run it below.'
        : 'Entries are closed. Winners are picked using a public random number that no one could predict.',
    drawn: ({ verification = '' }) =>
      `The draw is complete. ${
        {
          verified: 'Verified: the random number was signed by drand.',
          other_beacon: 'The random number was signed by a custom beacon.',
          not_verified: 'Not verified: the random number has no valid signature.',
        }[verification] ?? ''
      }`,
  },
  drawing: 'The draw is running. This can take a few seconds.',
  signature: 'Signature of the public random number',
  unverified: {
    when: 'If you cannot get the signature',
    advice:
      'Drawing later gives the same result. Draw with a value of your own only if you cannot wait for the signature.',
    title: 'Draw without verification?',
    effects: [
      'Your value picks the winners at once. This is final: you cannot undo it or draw again.',
      'You lose the proof that you did not choose the winners.',
      'Customers see “Draw not verified”.',
    ],
    seed: 'Your own value',
    seedHint: '16 to 128 letters and digits. Use a value that nobody could know before the entries closed.',
    invalid: 'Enter 16 to 128 letters and digits.',
    yes: 'Draw without verification',
  },
  usedSeed: 'Drawn with',
  signatureHint: (round) => `Open the number for this draw (drand’s round ${round}), then paste the whole page here.`,
  aboutDrand:
    'drand is a public service that publishes a random number every few seconds. The draw uses one published after entries close.',
  otherBeacon: 'This draw does not use the public drand. Anyone with the beacon’s key can know the number in advance.',
  drawRefusals: {
    no_signature:
      'That is not a valid signature, so the draw did not run. A signature has 96 characters, from 0–9 and a–f.',
    invalid_request: 'That number does not match this draw. Check that you have copied all of it.',
    not_open: 'It is too early for the draw. Try again in a moment.',
    no_draw: 'The draw has already taken place. Reload the page.',
    closed: 'This event has already ended.',
  },
};

export const words = { ko, en };
