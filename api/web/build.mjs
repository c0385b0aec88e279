// node build.mjs DIR: the console as static files. node build.mjs --tests DIR: its unit tests, for node --test.
import { build } from "esbuild";
import { cp, readdir, readFile, writeFile } from "node:fs/promises";
import { brotliCompressSync, gzipSync } from "node:zlib";

const tests = process.argv[2] === "--tests";
const directory = process.argv[tests ? 3 : 2];
const common = { bundle: true, format: "esm", target: "es2022", outdir: directory, logLevel: "warning" };

if (tests) {
  const files = (await readdir("tests")).filter((name) => name.endsWith(".test.ts"));
  await build({
    ...common,
    entryPoints: files.map((name) => `tests/${name}`),
    platform: "node",
    outExtension: { ".js": ".mjs" },
  });
} else {
  const { metafile } = await build({
    ...common,
    metafile: true,
    entryPoints: { console: "src/main.tsx" },
    splitting: true,
    minify: true,
    legalComments: "linked",
    loader: { ".woff2": "file" },
    jsx: "automatic",
    jsxImportSource: "preact",
  });
  await cp("static", directory, { recursive: true });
  // gantry-httpd sends these to the browsers that accept them.
  for (const file of Object.keys(metafile.outputs).filter((name) => /\.(js|css)$/.test(name))) {
    const content = await readFile(file);
    await writeFile(`${file}.br`, brotliCompressSync(content));
    await writeFile(`${file}.gz`, gzipSync(content));
  }
}
