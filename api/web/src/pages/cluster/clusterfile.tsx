// An editor for the cluster's file. Nothing is applied but the diff that the user has seen.
import { signal } from "@preact/signals";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { get, post } from "../../api/api";
import { may } from "../../api/rights";
import { session, useResponse } from "../../api/store";
import type { ClusterFileDiff, ClusterFileSecret, ClusterFileText } from "../../api/types";
import { useAction, useFields } from "../../components/form";
import { count } from "../../components/format";
import { Loaded } from "../../components/loading";
import { Button, Command, Dialog, Refusal, Table } from "../../components/parts";
import { command } from "../domains/actions";
import { FILE_NAME, lineRange, locate, withRevision } from "./filetext";
import "./settings.css";

interface Review {
  text: string;
  secrets: ClusterFileSecret[];
  diff: ClusterFileDiff;
  /** What others have changed since the file was loaded, as far as the file has it; undefined: nobody has. */
  theirs?: string[];
}

/** An edited text outlives the editor, and so does its original. It may have passwords, so it is not stored. */
const draft = signal<{ base: ClusterFileText; text: string } | undefined>(undefined);
addEventListener("beforeunload", (event) => void (draft.value && session.value && event.preventDefault()));

const compare = (text: string, secrets: ClusterFileSecret[] = []) =>
  post<ClusterFileDiff>("cluster/file/diff", { file: FILE_NAME, text, secrets });

/** The digest makes the cluster refuse the file if anything has changed since the review. */
const apply = ({ text, secrets, diff }: Review, query = "") =>
  post(`cluster/file${query}`, { file: FILE_NAME, text, secrets, digest: diff.digest, allow_removal: true }, "PUT");

async function prepare(base: ClusterFileText, text: string, secrets: ClusterFileSecret[]): Promise<Review> {
  const review: Review = { text, secrets, diff: await compare(text, secrets) };
  if (review.diff.changes.length === 0) return review;
  // Not each change of a domain raises the revision. The loaded file is invalid if one has been deleted since.
  const theirs = (await compare(base.text).catch(() => undefined))?.changes.map(({ what }) => what) ?? [];
  if (theirs.length > 0 || review.diff.revision !== base.revision) {
    review.text = withRevision(text, review.diff.revision_line, review.diff.revision);
    review.diff = await compare(review.text, secrets);
    review.theirs = theirs;
  }
  await apply(review, "?dry_run=true");
  return review;
}

interface DialogProps {
  review: Review;
  onClose: () => void;
}

function Passwords({ review, onClose, onDone }: DialogProps & { onDone: (secrets: ClusterFileSecret[]) => void }) {
  const missing = review.diff.missing_secrets;
  const [values, inputs] = useFields(
    missing.map((one, i) => ({ name: `secret${i}`, label: one.name, type: "password" })),
  );

  function submit(event: Event) {
    event.preventDefault();
    onDone([...review.secrets, ...missing.map((one, i) => ({ ...one, value: values[`secret${i}`]! }))]);
  }

  return (
    <Dialog title="Passwords for the file" onClose={onClose}>
      <form onSubmit={submit}>
        {inputs}
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary">
            Continue
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function Changes({ review, onClose, onDone }: DialogProps & { onDone: () => void }) {
  const { busy, refusal, perform } = useAction(onDone);
  const { diff, theirs } = review;
  const removes = diff.changes.some(({ change }) => change === "removed");
  const line = command("cluster", "apply", FILE_NAME);

  function submit(event: Event) {
    event.preventDefault();
    perform("Apply the cluster's file", line, () => apply(review));
  }

  return (
    <Dialog wide title={`Apply ${count(diff.changes.length, "change")}`} onClose={onClose}>
      <form class="changes" onSubmit={submit}>
        {theirs && (
          <p class="bad" role="alert">
            Somebody has changed the cluster since you loaded the file. To keep their values, go back and put them into
            your text, or reload the file.
          </p>
        )}
        <Table columns={["Change", "What", "From", "To"]}>
          {diff.changes.map(({ change, what, from, to }) => (
            <tr>
              <td>{change}</td>
              <th scope="row">
                {what} {theirs?.includes(what) && <b class="bad">overwrites their change</b>}
              </th>
              <td>
                <del>{from}</del>
              </td>
              <td>
                <ins>{to}</ins>
              </td>
            </tr>
          ))}
        </Table>
        <Refusal text={refusal && locate(refusal).text} />
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Back</Button>
          <Button type="submit" kind={theirs || removes ? "danger" : "primary"} disabled={busy}>
            {theirs ? "Apply anyway" : "Apply"}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

/** error: its line is selected. */
function TextEditor({ text, set, error }: { text: string; set: (text: string) => void; error?: { line: number } }) {
  const area = useRef<HTMLTextAreaElement>(null);
  const gutter = useRef<HTMLPreElement>(null);
  const lines = text.split("\n").length;
  const numbers = useMemo(() => Array.from({ length: lines }, (_, i) => i + 1).join("\n"), [lines]);
  useEffect(() => {
    if (!error?.line || !area.current) return;
    area.current.focus();
    area.current.setSelectionRange(...lineRange(text, error.line));
    area.current.scrollTop = (area.current.scrollHeight * error.line) / lines - area.current.clientHeight / 2;
  }, [error]);
  return (
    <div class="editor">
      <pre ref={gutter} aria-hidden="true">
        {numbers}
      </pre>
      <textarea
        ref={area}
        name="file"
        aria-label="The cluster's file"
        aria-invalid={!!error?.line}
        spellcheck={false}
        readOnly={!may("cluster")}
        value={text}
        onInput={(e) => set(e.currentTarget.value)}
        onScroll={(e) => (gutter.current!.scrollTop = e.currentTarget.scrollTop)}
      />
    </div>
  );
}

function Editor({ base, reload }: { base: ClusterFileText; reload: () => void }) {
  const { text } = draft.value ?? base;
  const setText = (to: string) => (draft.value = to === base.text ? undefined : { base, text: to });
  const [state, setState] = useState<{ busy?: boolean; review?: Review; error?: ReturnType<typeof locate> }>({});
  const { busy, review, error } = state;
  const close = () => setState({});

  function check(secrets: ClusterFileSecret[]) {
    setState({ busy: true });
    prepare(base, text, secrets).then(
      (prepared) => setState({ review: prepared }),
      (problem) => setState({ error: locate(problem.message) }),
    );
  }

  return (
    <>
      <TextEditor text={text} set={setText} error={error} />
      <Refusal text={error?.text ?? ""} />
      {may("cluster") && (
        <div class="actions">
          <Button
            kind="primary"
            command={command("cluster", "apply", FILE_NAME, "--dry-run")}
            onClick={() => busy || check([])}
          >
            {busy ? "Checking…" : "Review changes…"}
          </Button>
          <Button command={command("cluster", "export")} onClick={reload}>
            {text === base.text ? "Reload" : "Discard and reload"}
          </Button>
        </div>
      )}
      {review?.diff.missing_secrets.length ? (
        <Passwords review={review} onClose={close} onDone={check} />
      ) : review?.diff.changes.length ? (
        <Changes review={review} onClose={close} onDone={reload} />
      ) : (
        review && <p role="status">Nothing to change: the cluster matches this text.</p>
      )}
    </>
  );
}

export function ClusterFile() {
  const [loads, setLoads] = useState(0);
  const file = useResponse(async () => draft.value?.base ?? get<ClusterFileText>("cluster/file"), [loads]);
  const reload = () => ((draft.value = undefined), setLoads(loads + 1));
  return (
    <section class="panel" aria-label="Cluster file">
      <p class="muted">
        Settings, pools, networks, rules, labels, fence devices and HA policies, as YAML. You see all changes first;
        then all of them are applied, or none. For a new password write <code>ask</code>.
      </p>
      <Loaded reply={file}>{(base) => <Editor base={base} reload={reload} />}</Loaded>
    </section>
  );
}
