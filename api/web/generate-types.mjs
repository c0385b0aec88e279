// node generate-types.mjs: writes the types of the API's responses to build/openapi.d.ts. Their source is the OpenAPI
// description of the gantry-httpd in $GANTRY_BUILD, by default in the tree's build/.
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { InputData, JSONSchemaInput, quicktype } from "quicktype-core";

const httpd = resolve("../..", process.env.GANTRY_BUILD || "build", "api/httpd/gantry-httpd");
const { components } = JSON.parse(execFileSync(httpd, ["--openapi"], { maxBuffer: Infinity }));

// The description requires no field, because requests and `?fields=` may omit any. Responses have them all,
// except for secrets, a template's spec and a domain's pending changes.
for (const schema of Object.values(components.schemas)) {
  schema.required = Object.keys(schema.properties).filter((name) => !schema.properties[name].writeOnly);
  schema.additionalProperties = false;
}

const input = new JSONSchemaInput();
await input.addSource({ name: "api", uris: ["api#/components/schemas/"], schema: JSON.stringify({ components }) });
const inputData = new InputData();
inputData.addInput(input);
const rendererOptions = { "just-types": true, "prefer-unions": true, "acronym-style": "original" };
const { lines } = await quicktype({ inputData, lang: "typescript", rendererOptions });
mkdirSync("build", { recursive: true });
writeFileSync("build/openapi.d.ts", lines.join("\n"));
