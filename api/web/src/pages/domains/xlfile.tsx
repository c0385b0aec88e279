// Creates a domain from an xl.cfg file that is pasted, dropped or selected; the cluster can check it first.
import { useState } from "preact/hooks";
import { command } from "./actions";
import { awaited, pageOf, post } from "../../api/api";
import { bytes, diskName } from "../../components/format";
import { act, Button, Command } from "../../components/parts";
import type { Spec } from "../../api/types";
import { openAfter } from "../../frame/route";

interface Checked {
  spec?: Spec;
  warnings?: string[];
  refusal?: string;
}

function Outcome({ spec, warnings = [], refusal }: Checked) {
  return (
    <div class="outcome" role="status">
      {refusal && <p class="state bad">{refusal}</p>}
      {spec && (
        <p class="state good">
          {spec.name}: {bytes(spec.memory_bytes)}, {spec.vcpus} vCPU{spec.vcpus === 1 ? "" : "s"},{" "}
          {spec.disks?.map(diskName).join(", ") || "no disk"}
          {spec.secure_boot && ", Secure Boot"}
          {spec.tpm && ", TPM"}
        </p>
      )}
      {warnings.map((warning) => (
        <p class="state busy">{warning}</p>
      ))}
    </div>
  );
}

export function XlFileForm() {
  const [text, setText] = useState("");
  const [file, setFile] = useState("web1.cfg");
  const [windows, setWindows] = useState(false);
  const [checked, setChecked] = useState<Checked>();
  const config = windows ? `${text}\nos = "windows"\n` : text;
  const args = windows ? [file, "os=windows"] : [file];

  async function take(given?: File) {
    if (!given) return;
    setFile(given.name);
    setText(await given.text());
    setChecked(undefined);
  }

  async function check() {
    const verdict = post<Checked>("domains?dry_run=true", { config, start: true });
    setChecked(await verdict.catch((error) => ({ refusal: error.message })));
  }

  async function submit(event: Event) {
    event.preventDefault();
    await act(`Create a domain from ${file}`, command("create", ...args), async () => {
      const name = (await post<Checked>("domains?dry_run=true", { config })).spec!.name;
      await openAfter(post(awaited("domains"), { config, start: true }), pageOf(name));
    });
  }

  return (
    <form
      class="panel create"
      onSubmit={submit}
      onDragOver={(event) => event.preventDefault()}
      onDrop={(event) => {
        event.preventDefault();
        take(event.dataTransfer?.files[0]);
      }}
    >
      <label>
        Paste the file, or drop it here
        <textarea
          name="config"
          class="code"
          rows={14}
          required
          spellcheck={false}
          placeholder={'name = "web1"\ntype = "hvm"\nmemory = 2048\ndisk = ["vms/web1,raw,xvda,rw"]'}
          value={text}
          onInput={(event) => {
            setText(event.currentTarget.value);
            setChecked(undefined);
          }}
        />
      </label>
      <label>
        Or select a file
        <input type="file" onChange={(event) => take(event.currentTarget.files?.[0])} />
      </label>
      <fieldset class="choice">
        <legend>Operating system</legend>
        {[false, true].map((choice) => (
          <label key={String(choice)}>
            <input
              type="radio"
              name="os"
              value={choice ? "windows" : "file"}
              checked={windows === choice}
              onChange={() => {
                setWindows(choice);
                setChecked(undefined);
              }}
            />
            {choice ? "Windows" : "As in the file"}
            {choice && <span class="muted">Secure Boot, TPM 2.0, one socket, a drive for virtio drivers</span>}
          </label>
        ))}
      </fieldset>
      {checked && <Outcome {...checked} />}
      <Command text={command("create", ...args)} />
      <footer>
        <Button disabled={!text} command={command("create", "--dry-run", ...args)} onClick={check}>
          Check
        </Button>
        <Button type="submit" kind="primary" disabled={!text}>
          Create and start
        </Button>
      </footer>
    </form>
  );
}
