// node python-types.mjs FOLDER < openapi.json: Python for the requests and answers of the API, made by quicktype.
// models.py has only the classes. api.py also converts them from and to JSON: the operation get_domains has
// get_domains_answer_from_dict(). For tests/lab/web/test_generated_types.py.
import { readFileSync, writeFileSync } from "node:fs";
import { InputData, JSONSchemaInput, quicktype } from "quicktype-core";

const { paths, components } = JSON.parse(readFileSync(0, "utf8"));
const bodies = {};

function add(name, body) {
  const schema = body?.content?.["application/json"]?.schema;
  if (schema) bodies[name] = schema;
}

for (const { operationId, requestBody, responses } of Object.values(paths).flatMap(Object.values)) {
  add(`${operationId}_request`, requestBody);
  add(`${operationId}_answer`, responses["200"] ?? responses["2XX"]);
}

// Without titles quicktype names a class after the first field that has it.
for (const [title, schema] of Object.entries(components.schemas)) schema.title = title;

for (const file of ["models.py", "api.py"]) {
  const schemas = new JSONSchemaInput();
  await schemas.addSource({ name: "api", uris: ["api#/bodies/"], schema: JSON.stringify({ components, bodies }) });
  const inputData = new InputData();
  inputData.addInput(schemas);
  const rendererOptions = { "python-version": "3.7", "just-types": file === "models.py" };
  const { lines } = await quicktype({ inputData, lang: "python", rendererOptions });
  writeFileSync(`${process.argv[2]}/${file}`, lines.join("\n"));
}
