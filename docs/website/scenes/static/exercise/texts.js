// The texts around the editor. The checker translates its stories itself.

const en = {
  check: "Check my code",
  stop: "Stop",
  reset: "Start over",
  confirmReset: "Replace your code for all parts of this chapter with the naive version?",
  download: "Download",
  note: "Ctrl+Enter checks. Esc and then Tab leaves the editor. Your code is saved in this browser.",
  notSaved: "This browser does not save your code. Download it before you leave.",
  loading: "Loading Python (7 MB) …",
  searching: "Searching for a failure …",
  complete: (chapter) => `Chapter ${chapter} is complete.`,
  changed: "Your code has changed since this check. Check it again.",
  earlier: "An earlier version of your code had this failure:",
  stopped: "Stopped. Your code is not fully checked.",
  stuck: "Your code was stopped, because it waits or computes for too long: look for a call that never returns.",
  cannotRun: "This browser cannot run the checker: it needs WebAssembly, web workers and DecompressionStream.",
  hasFailed: (reason) => `The checker cannot run: ${reason}`,
  hint: "Hint:",
  back: "Step back",
  forward: "Step forward",
};

const ko = {
  check: "코드 검사",
  stop: "중지",
  reset: "처음부터 다시",
  confirmReset: "이 장에서 작성한 코드를 모두 처음의 단순한 구현으로 바꿀까요?",
  download: "내려받기",
  note: "Ctrl+Enter로 검사합니다. Esc 다음에 Tab을 누르면 편집기를 벗어납니다. 코드는 이 브라우저에 저장됩니다.",
  notSaved: "이 브라우저에는 코드가 저장되지 않습니다. 떠나기 전에 내려받으세요.",
  loading: "파이썬을 불러오는 중(7 MB) …",
  searching: "실패하는 시나리오를 찾는 중 …",
  complete: (chapter) => `${chapter}장을 마쳤습니다.`,
  changed: "검사한 뒤에 코드가 바뀌었습니다. 다시 검사하세요.",
  earlier: "이전 코드에서 발생한 실패입니다.",
  stopped: "중지했습니다. 코드 검사가 끝나지 않았습니다.",
  stuck: "코드가 너무 오래 걸려 중지했습니다. 반환되지 않는 호출이 있는지 찾아보세요.",
  cannotRun: "이 브라우저에서는 검사기를 실행할 수 없습니다. WebAssembly, 웹 워커, DecompressionStream이 필요합니다.",
  hasFailed: (reason) => `검사기를 실행할 수 없습니다: ${reason}`,
  hint: "힌트:",
  back: "이전 단계",
  forward: "다음 단계",
};

export default { en, ko };
