// The dialogs that upload and download images, and the list of what this host has of them.
import { useRef, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { addressOf } from "../../api/api";
import { useAction, useFields, type Values } from "../../components/form";
import { bytes } from "../../components/format";
import { isIso, volumeName, volumeOfFile } from "../domains/newdomain";
import { act, Bar, Button, Command, Dialog, Refusal, Table } from "../../components/parts";
import { may, mayInAPool } from "../../api/rights";
import { useList } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import { dataOf, deleteTransfer, download, downloadOva, upload } from "../../api/transfer";
import type { Transfer } from "../../api/types";
import { loaded, Loading } from "../../components/loading";
import { usePoolField } from "./volumes";

export function Progress({ transfer }: { transfer: Transfer }) {
  const { state, done_bytes, size_bytes } = transfer;
  if (state === "importing") return <>It is being checked and copied into the pool.</>;
  if (state === "exporting") return transfer.task ? <TaskProgress id={transfer.task} /> : <>It is being exported.</>;
  if (state === "ready") return <a href={addressOf(dataOf(transfer))}>Download {bytes(size_bytes)}</a>;
  return (
    <>
      {bytes(done_bytes)} of {bytes(size_bytes)} uploaded <span class="bad">{transfer.reason}</span>
      <Bar share={done_bytes / size_bytes} label={`Upload of ${transfer.name}`} />
    </>
  );
}

function UploadDialog({ onClose }: { onClose: () => void }) {
  const [file, setFile] = useState<File>();
  const [now, setNow] = useState<Transfer>();
  const { busy, refusal, perform } = useAction(onClose);
  const abort = useRef<AbortController | undefined>(undefined);
  const [values, inputs] = useFields([
    usePoolField(),
    { name: "volume", label: "Name; that of an ISO image ends in .iso", initial: volumeOfFile(file?.name ?? "") },
    {
      name: "format",
      label: "Format of the file",
      optional: true,
      initial: /\.raw$/i.test(file?.name ?? "") ? "raw" : "",
      options: [
        ["", "Detect it: qcow2, vmdk, vhdx, vdi, dynamic VHD"],
        ["raw", "Plain copy of a disk (raw)"],
        ["vpc", "VHD of fixed size"],
      ],
      when: ({ volume }) => !isIso({ name: volume! }),
    },
    { name: "sha256", label: "SHA-256 that the file must have (optional)", optional: true },
  ]);
  const draft = { pool: values.pool!, name: values.volume!, format: values.format!, sha256: values.sha256!.trim() };
  const line = isIso(draft)
    ? command("image", "create", file?.name ?? "FILE", "--pool", draft.pool, "--name", draft.name)
    : command("vol", "import", `${draft.pool}/${draft.name || "NAME"}`, file?.name ?? "FILE");

  function submit(event: Event) {
    event.preventDefault();
    if (busy) return;
    const { signal } = (abort.current = new AbortController());
    perform(`Upload ${file!.name}`, line, async () => {
      await upload(file!, draft, setNow, signal).finally(() => setNow(undefined));
    });
  }

  return (
    <Dialog title="Upload an ISO image or a disk image" onClose={onClose}>
      <form onSubmit={submit}>
        <label>
          File; one whose upload was interrupted continues
          <input type="file" name="file" required onChange={(event) => setFile(event.currentTarget.files?.[0])} />
        </label>
        {inputs}
        {now && (
          <p data-progress={now.done_bytes}>
            <Progress transfer={now} />
          </p>
        )}
        <Refusal text={refusal} />
        <Command text={line} />
        <footer>
          {now?.state === "uploading" && <Button onClick={() => abort.current!.abort()}>Cancel the upload</Button>}
          <Button onClick={onClose}>{busy ? "Hide" : "Close"}</Button>
          {!busy && (
            <Button type="submit" kind="primary">
              Upload
            </Button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}

export function Upload() {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Button offered={mayInAPool("storage")} onClick={() => setOpen(true)}>
        Upload an image…
      </Button>
      {open && <UploadDialog onClose={() => setOpen(false)} />}
    </>
  );
}

type Named = { pool: string; name: string };

export const mayDownload = (volumes: Named[]) =>
  volumes.every(({ pool }) => may("storage", { pool }) && may("snapshot", { pool }));

/** Returns the contents of the dialog. domain: whose disks the volumes are. */
export function downloadForm(volumes: Named[], domain?: string) {
  const options = [
    ["qcow2"],
    ["raw"],
    ...(domain ? [["ova", "OVA: the whole machine, for VirtualBox and VMware"]] : []),
  ];
  const allIsos = volumes.every(isIso);
  return {
    label: "Download",
    text: () =>
      `This host first makes a copy of ${volumes.map(volumeName).join(", ")}. ` +
      "No domain can start with a volume while that is copied. The page Storage shows the progress.",
    fields: allIsos ? [] : [{ name: "format", label: "Format", options }],
    command: ({ format = "raw" }: Values) =>
      format === "ova"
        ? command("export", domain!, "--format", "ova", "--to", `${domain}.ova`)
        : volumes
            .map((one) =>
              command(
                "vol",
                "export",
                volumeName(one),
                allIsos ? one.name : `${one.name}.${format}`,
                "--format",
                format,
              ),
            )
            .join(" && "),
    run: ({ format = "raw" }: Values) => (format === "ova" ? downloadOva(domain!) : download(volumes, format)),
  };
}

export function Transfers() {
  const transfers = useList<Transfer>("transfers");
  if (!loaded(transfers)) return <Loading reply={transfers} />;
  if (transfers.length === 0) return null;
  return (
    <section class="panel" aria-label="Uploads and downloads">
      <h2>Uploads and downloads on {transfers[0]!.host}</h2>
      <Table columns={["Volume or domain", "User", "State", ""]}>
        {transfers.map((transfer) => (
          <tr key={transfer.id} data-transfer={transfer.domain || volumeName(transfer)}>
            <th scope="row">{transfer.domain || volumeName(transfer)}</th>
            <td>{transfer.user}</td>
            <td>
              <Progress transfer={transfer} />
            </td>
            <td class="actions">
              {transfer.state !== "importing" && (
                <Button
                  kind="plain"
                  onClick={() => act(`Discard ${transfer.file || transfer.name}`, "", () => deleteTransfer(transfer))}
                >
                  Discard
                </Button>
              )}
            </td>
          </tr>
        ))}
      </Table>
      <p class="muted">The host deletes what nobody has continued or downloaded for 12 hours.</p>
    </section>
  );
}
