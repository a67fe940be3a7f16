// Texts of all pages.
import { wordsOf } from './findings.js';

const words = {
  ko: {
    live: '라이브',
    person: '고객 찾기',
    campaigns: '이벤트',
    till: '쿠폰 확인',
    attention: '할 일',
    access: '접근 권한',
    reference: 'API 레퍼런스',
    close: '닫기',
    nav: '주 메뉴',
    theme: '밝은 화면과 어두운 화면 전환',
    other: 'English',
    skip: '본문으로 건너뛰기',
    copied: '복사했습니다',
    notCopied: '복사하지 못했습니다',
    open: '건',
    signIn: '로그인',
    signOut: '로그아웃',
    signedInAs: '로그인한 키:',
    staysSignedIn: (days) =>
      `브라우저를 닫아도 마지막 접속 후 ${days}일 동안 로그인이 유지됩니다. 공용 기기에서는 로그아웃해 주세요.`,
    keyLabel: 'API 키',
    keyHint: '관리자에게 받은 키를 입력해 주세요.',
    wrongKey: '이 키로는 로그인할 수 없습니다. 키가 만료되었거나 취소되었을 수 있습니다.',
    sessionEnded:
      '로그인이 만료되었거나 키가 폐기되어 로그아웃되었습니다. 키가 맞지 않으면 관리자에게 새 키를 요청해 주세요.',
    restored: (until) => `서버를 백업에서 복원했습니다. ${until} 이후의 기록이 빠졌을 수 있습니다.`,
    outOfDate: (time) => `서버에 연결할 수 없습니다. 이 화면은 ${time} 기준이며, 연결되면 이어서 표시합니다.`,
    testClock: (time) => `테스트용 서버입니다. 테스트 시계의 시각은 ${time}입니다.`,
    updated: '콘솔이 업데이트되었습니다.',
    reload: '새로고침',
    error: '요청을 처리하지 못했습니다',
    again: '다시 시도',
    role: '이 키로는 볼 수 없는 화면입니다',
    notReady: '이 서버는 아직 응답할 수 없습니다',
    linkEnded: '이 링크는 더 이상 열리지 않습니다',
    linkEndedWhy: '대형 화면 링크는 30일 동안 열립니다. 콘솔의 라이브 화면에서 새 링크를 복사해 주세요.',
    loading: '불러오는 중입니다',
    problems: {
      lost: '서버의 응답을 받지 못했습니다. 연결을 확인하고 다시 시도해 주세요.',
      admin_key_required: '로그인이 만료되었습니다. 다시 로그인해 주세요.',
      wrong_role: '이 키에는 권한이 없습니다. 관리자에게 요청해 주세요.',
      unknown_campaign: '없는 이벤트입니다. 주소를 확인해 주세요.',
      too_large: '파일이나 입력 내용이 너무 큽니다.',
      busy: '서버가 지금은 처리할 수 없습니다. 잠시 뒤에 다시 시도해 주세요.',
    },
    refused: (detail) => `요청을 처리하지 못했습니다. 개발팀에 이 내용을 전달해 주세요: ${detail}`,
  },
  en: {
    live: 'Live',
    person: 'Find a person',
    campaigns: 'Events',
    till: 'POS',
    attention: 'Needs attention',
    access: 'Access',
    reference: 'API reference',
    close: 'Close',
    nav: 'Main',
    theme: 'Switch between light and dark',
    other: '한국어',
    skip: 'Skip to content',
    copied: 'Copied',
    notCopied: 'Could not copy',
    open: 'open',
    signIn: 'Sign in',
    signOut: 'Sign out',
    keyLabel: 'API key',
    signedInAs: 'Signed in as',
    staysSignedIn: (days) =>
      `You stay signed in for ${days} days after your last visit, even if you close the browser. Sign out on a shared device.`,
    keyHint: 'Enter the key that you got from an administrator.',
    wrongKey: 'This key does not work. It may have expired or been revoked.',
    sessionEnded:
      'Your session has expired, or your key was revoked. If the key fails, ask an administrator for a new one.',
    restored: (until) => `The server was restored from a backup. It may lack what happened after ${until}.`,
    outOfDate: (time) => `The server cannot be reached. This page is from ${time}, and continues when it is back.`,
    testClock: (time) => `This server is for tests. Its test clock says ${time}.`,
    updated: 'The console was updated.',
    reload: 'Reload',
    error: 'The request failed',
    again: 'Try again',
    role: 'This key may not see this page',
    notReady: 'This server is not ready yet',
    linkEnded: 'This link has expired',
    linkEndedWhy: 'A link for a wall opens for 30 days. Copy a new one on the Live page of the console.',
    loading: 'Loading',
    problems: {
      lost: 'The server has not responded. Check the connection, and try again.',
      admin_key_required: 'You are no longer signed in. Sign in again.',
      wrong_role: 'This key may not do that. Ask an administrator.',
      unknown_campaign: 'There is no such event. Check the address.',
      too_large: 'The file or the text is too large.',
      busy: 'The server cannot do this now. Try again in a moment.',
    },
    refused: (detail) => detail,
  },
};

export const common = () => words[document.documentElement.lang];

// A refusal of the server in the language of the page. A page words those of its own forms itself.
export function problemText({ status, name, message, more }) {
  const { problems, refused } = common();
  if (status === 0) return problems.lost;
  if (name === 'hazardous') return message;
  if (name === 'invalid_request' && more?.findings) return Object.values(wordsOf(more.findings[0])).join(' ').trim();
  return problems[name] ?? (status >= 500 ? problems.busy : refused(message));
}
