// Starts the browser that CHROMIUM names, or else Debian's. Its headless shell needs less processor time than the full browser.

import { existsSync } from "node:fs";

import { chromium } from "playwright-core";

const SHELL = "/usr/bin/chromium-headless-shell";
const executablePath = process.env.CHROMIUM ?? (existsSync(SHELL) ? SHELL : "/usr/bin/chromium");

export const launch = () => chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-software-rasterizer"] });
