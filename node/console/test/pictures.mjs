// The pictures of README and docs. They are written under RECKONER_DOCS=write, with the hash of what they show.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";

const FOLDER = "../../docs/pictures";
const SHOWN = [
  ...readdirSync("dist")
    .sort()
    .map((name) => `dist/${name}`),
  "../../client/render/src/invoice/print.css",
];

export const writesPictures = process.env.RECKONER_DOCS === "write";

export async function picture(page, name, options) {
  if (writesPictures) await page.screenshot({ path: `${FOLDER}/${name}.png`, ...options });
}

export function checkPictures() {
  const hash = `${SHOWN.reduce((own, path) => own.update(readFileSync(path)), createHash("sha256")).digest("hex")}\n`;
  if (writesPictures) writeFileSync(`${FOLDER}/made-from.txt`, hash);
  assert.equal(
    readFileSync(`${FOLDER}/made-from.txt`, "utf8"),
    hash,
    "they are old; run this with RECKONER_DOCS=write",
  );
}
