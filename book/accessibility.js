// Makes mdBook's pages usable with a keyboard and a screen reader. tests/book/book.test.mjs checks the result with axe.
(() => {
    /** @type {(selector: string) => NodeListOf<HTMLElement>} */
    const all = (selector) => document.querySelectorAll(selector);

    /** @type {(selector: string, attributes: Record<string, string>) => void} */
    const setAttributes = (selector, attributes) => {
        for (const element of all(selector)) {
            for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
        }
    };

    setAttributes("#mdbook-menu-bar", { role: "banner" });
    setAttributes("#mdbook-search-wrapper", { role: "search" });
    setAttributes("#mdbook-searchbar", { "aria-label": "Search the manual" });
    setAttributes(".nav-wide-wrapper", { "aria-label": "Previous and next page" });
    // The keyboard can scroll only an element that has the focus.
    setAttributes("pre > code, .table-wrapper", { tabindex: "0" });

    // mdBook's controls for the navigation are a label and links without a target, which only a mouse can use.
    const [label, checkbox] = [all("#mdbook-sidebar-toggle")[0], all("#mdbook-sidebar-toggle-anchor")[0]];
    const button = Object.assign(document.createElement("button"), { className: label.className, title: label.title });
    const showState = () => button.setAttribute("aria-expanded", String(checkbox.matches(":checked")));
    button.append(...label.childNodes);
    button.addEventListener("click", () => label.click());
    checkbox.addEventListener("change", showState);
    showState();
    label.before(button);
    label.style.display = "none";

    setAttributes(".chapter-fold-toggle", { role: "button", tabindex: "0", "aria-label": "Show or hide the pages below" });
    for (const toggle of all(".chapter-fold-toggle")) {
        toggle.addEventListener("keydown", (event) => {
            if (event.key !== "Enter" && event.key !== " ") return;
            event.preventDefault();
            toggle.click();
        });
    }

    // book.css corrects the contrast of one light and one dark theme.
    for (const theme of all("#mdbook-theme-rust, #mdbook-theme-coal, #mdbook-theme-ayu")) theme.parentElement?.remove();
    for (const theme of all("#mdbook-theme-navy")) theme.textContent = "Dark";
})();
