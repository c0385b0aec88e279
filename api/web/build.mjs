// node build.mjs DIR: the console as static files. node build.mjs --tests DIR: its unit tests, for node --test.
import { build } from "esbuild";
import { cp, readdir, writeFile } from "node:fs/promises";
import { basename, join, relative } from "node:path";
import { brotliCompressSync, gzipSync } from "node:zlib";

const tests = process.argv[2] === "--tests";
const directory = process.argv[tests ? 3 : 2];
const common = { bundle: true, format: "esm", target: "es2022", outdir: directory, logLevel: "warning" };

/**
 * esbuild makes a file of each set of modules that the same parts of the console share, so the first load would need
 * dozens of requests. If each part that is loaded on demand imports all of main.tsx, that stays in one file.
 */
const oneFileForFirstLoad = {
  name: "one file for the first load",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) =>
      kind === "dynamic-import" ? { path: relative(".", join(resolveDir, path)), namespace: "part" } : undefined,
    );
    onLoad({ filter: /./, namespace: "part" }, ({ path }) => ({
      contents: `import "./src/main"; export * from "./${path}";`,
      resolveDir: ".",
    }));
  },
};

if (tests) {
  const files = (await readdir("tests")).filter((name) => name.endsWith(".test.ts"));
  await build({
    ...common,
    entryPoints: files.map((name) => `tests/${name}`),
    platform: "node",
    outExtension: { ".js": ".mjs" },
  });
} else {
  const { outputFiles } = await build({
    ...common,
    write: false,
    plugins: [oneFileForFirstLoad],
    entryPoints: { console: "src/main.tsx" },
    splitting: true,
    minify: true,
    legalComments: "linked",
    loader: { ".woff2": "file" },
    jsx: "automatic",
    jsxImportSource: "preact",
  });
  await cp("static", directory, { recursive: true });
  for (const { path: file, contents: content } of outputFiles) {
    if (/^(?!console\.css).*\.css/.test(basename(file))) continue; // console.css has the styles of all parts
    await writeFile(file, content);
    if (!/\.(js|css)$/.test(file)) continue;
    // gantry-httpd sends these to the browsers that accept them.
    await writeFile(`${file}.br`, brotliCompressSync(content));
    await writeFile(`${file}.gz`, gzipSync(content));
  }
}
