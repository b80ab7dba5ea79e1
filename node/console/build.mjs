// Bundles src into dist, which the node embeds. With --compare it writes nothing, and fails where dist is not current.
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";

const COMPRESSED_BYTES_MAX = 150_000;

// The console knows paths and roles from the contract alone.
const { paths } = JSON.parse(readFileSync("../../client/openapi.json", "utf8"));
const operations = Object.entries(paths).flatMap(([path, verbs]) =>
  Object.entries(verbs).map(([verb, own]) => {
    const rule = { roles: own["x-roles"], allCustomers: own["x-all-customers"], issuesBills: own["x-issues-bills"] };
    return [own.operationId, { verb: verb.toUpperCase(), path, ...rule }];
  }),
);

const { outputFiles } = await build({
  entryPoints: ["console.tsx", "customer.tsx", "console.css", "console.html", "customer.html"].map(
    (own) => `src/${own}`,
  ),
  outdir: "dist",
  bundle: true,
  minify: true,
  splitting: true,
  chunkNames: "shared",
  format: "esm",
  target: "es2023",
  loader: { ".html": "copy" },
  define: { OPERATIONS: JSON.stringify(Object.fromEntries(operations)) },
  write: false,
});

const compressed = outputFiles.reduce((sum, file) => sum + gzipSync(file.contents).length, 0);
console.log(`${compressed} bytes compressed`);
if (compressed > COMPRESSED_BYTES_MAX) throw new Error(`the bundle may have ${COMPRESSED_BYTES_MAX} bytes`);
for (const { path, contents } of outputFiles) {
  if (!process.argv.includes("--compare")) writeFileSync(path, contents);
  else if (!readFileSync(path).equals(contents)) throw new Error(`dist/${basename(path)} is old; run 'npm run build'`);
}
