// node python-client.mjs DIR < openapi.json: generates a Python client, for tests/lab/web/test_generated_client.py.
// quicktype makes models.py, which has only the classes, and api.py, which also converts them from and to JSON.
// client.py gets a method for each operation that answers in JSON.
import { readFileSync, writeFileSync } from "node:fs";
import { InputData, JSONSchemaInput, quicktype } from "quicktype-core";

const { paths, components } = JSON.parse(readFileSync(0, "utf8"));
const bodies = {};

function add(name, body) {
  const schema = body?.content?.["application/json"]?.schema;
  if (schema) bodies[name] = schema;
}

// quicktype begins a new word after a digit, as in "s3_resume".
for (const operation of Object.values(paths).flatMap(Object.values))
  operation.operationId = operation.operationId.replaceAll(/(\d)([a-z])/g, "$1_$2");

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

const api = readFileSync(`${process.argv[2]}/api.py`, "utf8");
const SIMPLE = { string: "str", integer: "int", boolean: "bool", number: "float" };
const typeOf = (body) => api.match(new RegExp(`^def ${body}_from_dict\\(s: Any\\) -> (.*):$`, "m"))[1];

function method(path, verb, { operationId: id, parameters }) {
  const place = (where) => parameters.filter((p) => p.in === where);
  const typed = (p) => `${p.name}: ${SIMPLE[p.schema.type]}`;
  const hasBody = `${id}_request` in bodies;
  const signature = [
    "self",
    ...place("path").map(typed),
    ...(hasBody ? [`body: ${typeOf(`${id}_request`)}`] : []),
    ...place("query").map((p) => `${typed(p)} | None = None`),
  ];
  const query = place("query").map((p) => `"${p.name}": ${p.name}`);
  const body = hasBody ? `${id}_request_to_dict(body)` : "None";
  const url = `f"${path.replaceAll(/{(.*?)}/g, "{quote($1, '')}")}"`;
  return `
    def ${id}(${signature.join(", ")}) -> ${typeOf(`${id}_answer`)}:
        answer = self.send("${verb.toUpperCase()}", ${url}, {${query.join(", ")}}, ${body})
        return ${id}_answer_from_dict(answer)
`;
}

const methods = Object.entries(paths).flatMap(([path, operations]) =>
  Object.entries(operations)
    .filter(([, { operationId }]) => `${operationId}_answer` in bodies)
    .map(([verb, operation]) => method(path, verb, operation)),
);
writeFileSync(
  `${process.argv[2]}/client.py`,
  `from typing import Any, Callable, Dict, List, Optional, Union
from urllib.parse import quote

from api import *


class Client:
    def __init__(self, send: Callable[[str, str, Dict[str, Any], Any], Any]) -> None:
        """send(method, path, query, body) makes a request, and returns the JSON of its answer."""
        self.send = send
${methods.join("")}`,
);
