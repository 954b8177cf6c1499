// Fills the parts of a page. The server renders and escapes all HTML; see `src/http.rs` for the format.

const TOKEN_MARK = "#token=";

/** The token from the printed address. It is stored once the console has accepted it. */
const offeredToken = location.hash.startsWith(TOKEN_MARK) ? location.hash.slice(TOKEN_MARK.length) : null;
if (offeredToken) {
  history.replaceState(null, "", location.pathname + location.search);
}

/**
 * Requests a part, shows its progress, and returns its HTML.
 * @param {HTMLElement} part
 * @returns {Promise<string>}
 */
async function read(part) {
  const token = offeredToken ?? localStorage.getItem("token");
  const response = await fetch(part.dataset.source ?? "", { headers: { Authorization: `Bearer ${token}` } });
  if (!response.ok || !response.body) {
    throw new Error(await response.text());
  }
  localStorage.setItem("token", token ?? "");

  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    text += piece.value;
    for (let end = text.indexOf("\n"); end > 0; end = text.indexOf("\n")) {
      showProgress(part, text.slice(0, end));
      text = text.slice(end + 1);
    }
  }
  return text;
}

/**
 * @param {HTMLElement} part
 * @param {string} line The thousandths that are done, and what is being done.
 */
function showProgress(part, line) {
  const [done, ...words] = line.split(" ");
  const [bar, label] = part.querySelector(":scope > .loading")?.children ?? [];
  if (bar && label) {
    label.textContent = `${words.join(" ")}… You can leave this page.`;
    if (Number(done) > 0) {
      bar.setAttribute("value", String(done));
    }
  }
}

/**
 * Replaces a part's content, and keeps the keyboard's place in it.
 * @param {HTMLElement} part
 * @param {string} html
 */
function replace(part, html) {
  const controls = () => [...part.querySelectorAll("a, button")].filter((control) => control instanceof HTMLElement);
  const focused = document.activeElement instanceof HTMLElement ? controls().indexOf(document.activeElement) : -1;
  part.innerHTML = html;
  controls()[focused]?.focus({ preventScroll: true });
  fillAll(part);
}

/**
 * @param {HTMLElement} part
 * @param {unknown} error
 */
function showError(part, error) {
  const notice = document.createElement("p");
  notice.className = "notice error";
  notice.role = "alert";
  const isRefusal = error instanceof Error && !(error instanceof TypeError);
  notice.textContent = isRefusal ? error.message : "The console does not answer. Is it still running?";
  // A refusal concerns all parts, and lasts.
  (isRefusal ? document.querySelector("main") : part)?.replaceChildren(notice);
}

/**
 * Fills a part, and again at its interval while somebody can see it and selects no text in it.
 * @param {HTMLElement} part
 */
async function fill(part) {
  const seconds = Number(part.dataset.refresh ?? 0);
  do {
    const selection = getSelection();
    const isSelected = selection?.type === "Range" && part.contains(selection.anchorNode);
    if (part.ariaBusy === "true" || !(document.hidden || isSelected)) {
      await read(part).then(
        (html) => replace(part, html),
        (error) => showError(part, error),
      );
      part.ariaBusy = "false";
    }
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  } while (seconds > 0 && part.isConnected);
}

/** @param {ParentNode} parent */
function fillAll(parent) {
  for (const part of parent.querySelectorAll(".part")) {
    if (part instanceof HTMLElement) {
      void fill(part);
    }
  }
}

addEventListener("hashchange", () => {
  if (location.hash.startsWith(TOKEN_MARK)) {
    location.reload();
  }
  document.querySelector("details:target")?.setAttribute("open", "");
});

addEventListener("click", async ({ target }) => {
  if (target instanceof HTMLElement && target.matches("button.copy")) {
    await navigator.clipboard.writeText(target.previousElementSibling?.textContent ?? "");
    target.textContent = "Copied";
  }
});

addEventListener("keydown", (event) => {
  const field = document.querySelector("input.shortcut");
  if (event.key === "/" && field instanceof HTMLInputElement && !(event.target instanceof HTMLInputElement)) {
    event.preventDefault();
    field.select();
    field.focus();
  }
});

fillAll(document);
