// Runs the files that need Chromium in one process, because loading Playwright and starting a browser take seconds.

import { describe } from "node:test";

// These come first, so that their hooks belong to the process. A file that had to wait for a top-level `await` in one of them would
// also register its tests under the wrong parent.
import "./apps.js";
import "./browser.js";
import { withBrowser } from "./files.js";

for (const name of withBrowser) describe(name, () => import(`./${name}`));
