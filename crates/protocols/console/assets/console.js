// Shows times in the zone of the reader. Without this script, and in the audit log, pages show UTC.
(() => {
    const long = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });
    const localize = (root) => {
        for (const time of root.querySelectorAll("time:not([title], .utc *)")) {
            time.title = time.textContent;
            time.textContent = long.format(new Date(time.dateTime));
        }
    };
    localize(document);
    // The other fields of the form depend on such a field, so the whole page is loaded again.
    for (const field of document.querySelectorAll("[data-reloads]")) {
        field.addEventListener("input", (event) => event.stopPropagation());
        field.addEventListener("change", (event) => {
            event.stopPropagation();
            field.form.submit();
        });
    }
    // Whoever goes back wants to see how things are now.
    addEventListener("pageshow", (event) => event.persisted && location.reload());
    // Parts of a page come anew.
    document.addEventListener("htmx:after:swap", () => localize(document));
})();
