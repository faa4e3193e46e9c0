// Checks that a page can be read by everybody: on a desktop, in the dark and on a phone.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { isFullScale, picture } from "./world.mjs";

const axe = readFileSync(new URL("./node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const DESKTOP = { width: 1280, height: 860 };
/** The dark look differs from the light one only in its colours. */
const LOOKS = [
    { look: "light", colorScheme: "light", viewport: DESKTOP },
    { look: "dark", colorScheme: "dark", viewport: DESKTOP, runOnly: ["color-contrast", "link-in-text-block"] },
    { look: "narrow", colorScheme: "light", viewport: { width: 390, height: 800 } },
];

/** Together, these pages have every colour. The default scale checks only them in the dark. */
const COLOURFUL = ["overview", "key", "approval", "erasure", "confirmation"];

/** Checks the page that is open, with the first folded part of each kind unfolded. With a `name`, saves pictures of it. */
export async function checkAccessibility(page, name) {
    await page.evaluate(`${axe}; undefined`);
    await page.evaluate(() => {
        for (const kind of ["main details", ".report", ".clip details"]) document.querySelector(kind)?.setAttribute("open", "");
    });
    for (const { look, colorScheme, viewport, runOnly } of LOOKS) {
        if (look === "dark" && !isFullScale && !COLOURFUL.includes(name)) continue;
        // Reduced motion turns off the transitions, during which colours have less contrast.
        await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
        await page.setViewportSize(viewport);
        if (name) await picture(page, `${name}-${look}`);
        const wrong = await page.evaluate(async (runOnly) => {
            // Only the elements that violate a rule are described, which is the slow part.
            const { violations } = await axe.run(document, { resultTypes: ["violations"], ...(runOnly && { runOnly }) });
            const isHidden = (link) => link.getBoundingClientRect().right > innerWidth;
            return [
                ...violations.map((it) => `${it.id}: ${it.nodes.map((node) => node.html).join(" ")}`),
                ...(document.documentElement.scrollWidth > innerWidth ? ["wider than the window"] : []),
                ...[...document.querySelectorAll("nav a")].filter(isHidden).map((it) => `${it.text} is out of sight`),
            ];
        }, runOnly);
        assert.deepEqual(wrong, [], `${page.url()}, ${look}`);
    }
}
