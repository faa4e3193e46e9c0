// Conveniences. Every page also works without this script.
const SECOND = 1000;
/** After this time without a response, a page admits that its data is old. */
const PATIENCE = 4 * SECOND;
const GIVE_UP = 30 * SECOND;
const RETRY = 3 * SECOND;
const NO_ANSWER = "The node does not answer. Open the console of another node, or run: conclave status";

// Times are shown in the reader's time zone, except in the audit log.
const longTime = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });
function localize(root) {
    for (const time of root.querySelectorAll("time:not([title], .utc *)")) {
        time.title = time.textContent;
        time.textContent = longTime.format(new Date(time.dateTime));
    }
}

/** Returns a page of the console, or nothing if the node or its load balancer has sent none. */
async function load(url) {
    try {
        const response = await fetch(url, { signal: AbortSignal.timeout(GIVE_UP) });
        const page = new DOMParser().parseFromString(await response.text(), "text/html");
        return page.querySelector("meta[name=application-name][content=Conclave]") ? page : undefined;
    } catch {
        return undefined;
    }
}

const problemOf = (page) => page?.querySelector("[data-problem]")?.dataset.problem ?? NO_ANSWER;

let loadedAt = Date.now();

/** Says that the part of the page is out of date, and why. */
function markStale(part, problem) {
    const banner = document.getElementById("stale");
    const seconds = Math.round((Date.now() - loadedAt) / SECOND);
    const age = new Intl.RelativeTimeFormat("en").format(...(seconds < 120 ? [-seconds, "second"] : [-Math.round(seconds / 60), "minute"]));

    part.classList.add("stale");
    banner.hidden = false;
    // A screen reader announces each new text of a status.
    const [status, text] = [banner.querySelector("[role=status]"), `This page is out of date. ${problem}`];
    if (status.textContent !== text) status.textContent = text;
    banner.querySelector("span").textContent = `(Its data was loaded ${age}, on ${longTime.format(loadedAt)}.)`;
}

/** Gives the part of the page the content of `fresh`, and keeps the keyboard focus on its link. */
function update(part, fresh) {
    loadedAt = Date.now();
    part.classList.remove("stale");
    document.getElementById("stale").hidden = true;

    localize(fresh);
    if (part.innerHTML === fresh.innerHTML) return;
    const focused = part.contains(document.activeElement) ? document.activeElement : undefined;
    part.replaceChildren(...fresh.childNodes);
    if (!focused) return;

    // If the link is gone, the next Tab starts at this part.
    part.tabIndex = -1;
    ([...part.querySelectorAll("a")].find((link) => link.href === focused.href) ?? part).focus({ preventScroll: true });
}

/** Refreshes the part of the page for as long as it is open. */
async function keepFresh(part) {
    const isOutage = (it) => it.hasAttribute("data-outage");
    for (;;) {
        await new Promise((wake) => {
            setTimeout(wake, part.classList.contains("stale") ? RETRY : part.dataset.every * SECOND);
            // A phone stops the timers of a page in the background.
            document.onvisibilitychange = wake;
        });

        const patience = part.classList.contains("stale") ? undefined : setTimeout(markStale, PATIENCE, part, NO_ANSWER);
        const page = await load(location.href);
        clearTimeout(patience);

        const fresh = page?.getElementById("live");
        if (fresh && isOutage(fresh) === isOutage(part)) update(part, fresh);
        else if (page && isOutage(part)) return location.reload();
        else markStale(part, problemOf(page));
    }
}

/** Searches the list of keys as the user types, and counts the selected ones. */
function runKeyList(form) {
    const found = document.getElementById("found");
    const boxes = () => [...found.querySelectorAll("tbody .select input")];
    const selected = () => new FormData(form).getAll("key");
    const withSelection = (url) => {
        const target = new URL(url, location);
        target.searchParams.delete("key");
        for (const id of selected()) target.searchParams.append("key", id);
        return target;
    };

    function showSelection() {
        for (const link of found.querySelectorAll(".more a")) link.href = withSelection(link.href);
        for (const button of found.querySelectorAll("button")) button.disabled = selected().length === 0;
        const [count, all] = ["selected", "select-all"].map((id) => document.getElementById(id));
        if (count) count.textContent = `${selected().length} selected:`;
        if (!all) return;

        all.hidden = false;
        all.checked = boxes().every((box) => box.checked);
        all.indeterminate = !all.checked && boxes().some((box) => box.checked);
    }

    let newest, typing;
    async function search(url) {
        const target = (newest = withSelection(url));
        const page = await load(target);
        if (target !== newest) return;
        // The user has changed the selection meanwhile.
        if (withSelection(target).href !== target.href) return search(target);

        const fresh = page?.getElementById("found");
        if (!fresh) {
            markStale(found, problemOf(page));
            typing = setTimeout(search, RETRY, target);
            return;
        }
        history.replaceState(null, "", target);
        update(found, fresh);
        showSelection();
        goOn();
    }
    const goOn = () => found.querySelector("[data-goes-on]") && search(found.querySelector(".more a").href);

    form.querySelector(".filter").addEventListener("input", ({ target }) => {
        // The other fields depend on this one, so the whole page is loaded again.
        if (target.name === "instance") return form.submit();
        clearTimeout(typing);
        typing = setTimeout(() => search(`?${new URLSearchParams(new FormData(form))}`), 300);
    });
    found.addEventListener("change", ({ target }) => {
        if (target.id === "select-all") for (const box of boxes()) box.checked = target.checked;
        showSelection();
    });
    // By then the browser has restored the checkboxes of a page to which the user went back.
    addEventListener("pageshow", showSelection);
    goOn();
}

localize(document);
// A user who goes back wants to see how things are now, and not to submit the form before a confirmation again.
addEventListener("pageshow", (event) => event.persisted && location.reload());
if (document.querySelector("[data-confirms]")) history.replaceState(null, "");

const [live, keyList] = ["live", "key-list"].map((id) => document.getElementById(id));
if (live) keepFresh(live);
if (keyList) runKeyList(keyList);
