// Follows every link of the console in a signed-in browser.

/**
 * Runs in the browser, which fetches and parses each page without drawing it. Returns the pages that it has reached, the
 * counts that it has compared with their lists, and what was wrong.
 */
async function visitAll() {
    const [pages, counts, problems] = [new Map(), [], []];
    const absolute = (href, base) => {
        const url = new URL(href, new URL(base, location));
        return url.origin === location.origin ? url.pathname + url.search : url.href;
    };
    /** The links of a page, and the lists to which the choices of the key filter lead. */
    const targets = (html, path) => [
        ...[...html.querySelectorAll("a[href]")].map((it) => it.getAttribute("href")),
        ...[...html.querySelectorAll("form.filter #instance option")].map((it) => `?instance=${it.value}`),
        ...[...html.querySelectorAll("form.filter #ring option:not([value=''])")]
            .map((it) => `?${new URLSearchParams({ instance: it.value.split("/")[0], ring: it.value })}`),
    ].map((href) => absolute(href, path));
    const seen = new Set(["/console"]);
    const visit = async ({ path, from }) => {
        const response = await fetch(path);
        const [text, end] = [await response.text(), new URL(response.url).pathname];
        if (!response.ok || end.endsWith("/sign-in")) {
            problems.push(`${response.status} at ${path}, linked from ${from}`);
            return [];
        }
        if (!response.headers.get("content-type").startsWith("text/html")) return [];
        const html = new DOMParser().parseFromString(text, "text/html");
        pages.set(path, html);
        if (html.querySelector("[role=alert]")) problems.push(`an error at ${path}, linked from ${from}`);
        const added = targets(html, path).filter((it) => !seen.has(it) && seen.add(it));
        return added.map((it) => ({ path: it, from: path }));
    };
    const queue = [{ path: "/console", from: "the sign-in" }];
    while (queue.length > 0) queue.push(...(await Promise.all(queue.splice(0, 6).map(visit))).flat());

    const listed = (path) => {
        const html = pages.get(path);
        const next = html?.querySelector("#found .more a")?.getAttribute("href");
        return html?.querySelectorAll("#found tbody tr").length + (next ? listed(absolute(next, path)) : 0);
    };
    for (const [path, html] of pages) {
        for (const link of html.querySelectorAll("main a[href^='/console/keys?']")) {
            const [count, list] = [parseInt(link.textContent), absolute(link.getAttribute("href"), path)];
            if (Number.isNaN(count)) continue;
            counts.push(count);
            if (count !== listed(list)) problems.push(`${path} counts ${count} keys, but ${list} has ${listed(list)}`);
        }
    }
    const hasForm = (html) => html.querySelector("main form[method=post] button") !== null;
    return {
        pages: [...pages.keys()],
        withForms: [...pages].filter(([, html]) => hasForm(html)).map(([path]) => path),
        counts,
        problems,
    };
}

export const crawl = (page) => page.evaluate(visitAll);

/** Returns one of the paths for each kind of page. Paths that differ only in names and IDs are of one kind. */
export function oneOfEachKind(paths) {
    const kind = (path) => path.split("?")[0].replace(/[0-9a-f-]{36}|(?<=instances\/).*/, "*");
    return [...new Map(paths.map((path) => [kind(path), path])).values()];
}
