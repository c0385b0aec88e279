// Resizes, exports, clones, renames and deletes a domain, makes a template of it, or resets its NVRAM.
import { command, quote } from "./actions";
import { awaited, get, pageOf, pathOf, post } from "../../api/api";
import { namesOf } from "./clone";
import { DialogButton } from "../../components/form";
import { bytes, MIB } from "../../components/format";
import { change } from "./hardware";
import { volumeName } from "./newdomain";
import { ActionButton } from "../../components/parts";
import { may } from "../../api/rights";
import { useList } from "../../api/store";
import { Download } from "../storage/transfers";
import type { Domain, Volume } from "../../api/types";
import { deleteVolume } from "../storage/volumes";

const show = (name: string) => (location.hash = pageOf(name));

/** Changes what a running guest can take at once. */
export function Resize({ domain }: { domain: Domain }) {
  const was = { memory: String(domain.memory_bytes / MIB), vcpus: String(domain.vcpus) };
  return (
    <DialogButton
      offered={may("change", { domain: domain.name })}
      label="Resize"
      title={`Resize ${domain.name} now`}
      text={() =>
        `While it runs it can have up to ${bytes(domain.max_memory_bytes)} and ${domain.max_vcpus} vCPUs. ` +
        "For more, use Edit and restart it."
      }
      fields={[
        { name: "memory", label: "Memory (MiB)", type: "number", initial: was.memory },
        { name: "vcpus", label: "vCPUs", type: "number", initial: was.vcpus },
      ]}
      command={({ memory, vcpus }) =>
        `${command("mem-set", domain.name, `${memory}M`)} && ${command("vcpu-set", domain.name, vcpus!)}`
      }
      run={async ({ memory, vcpus }) => {
        if (memory !== was.memory) await change(domain.name, { memory_bytes: Number(memory) * MIB });
        if (vcpus !== was.vcpus) await change(domain.name, { vcpus: Number(vcpus) });
      }}
    />
  );
}

/** Saves the domain's configuration as a file that `clusterctl create` accepts. */
export function Export({ domain }: { domain: Domain }) {
  const file = `${domain.name}.json`;
  return (
    <DialogButton
      label="Export"
      title={`Export the configuration of ${domain.name}`}
      text={() =>
        `The browser saves ${file}, which 'clusterctl create' accepts. It has neither the disks nor the VNC password.`
      }
      command={() => `${command("export", domain.name, "--format", "json")} > ${quote(file)}`}
      run={async () => {
        const { spec } = await get<Domain>(pathOf("domains", domain.name));
        const link = document.createElement("a");
        link.href = `data:application/json,${encodeURIComponent(`${JSON.stringify(spec, null, 2)}\n`)}`;
        link.download = file;
        link.click();
      }}
    />
  );
}

/** The volumes that only this domain has, that it writes to, and that the user may delete. */
function ownVolumes(domain: Domain, volumes: Volume[]): Volume[] {
  const written = (domain.spec?.disks ?? []).filter((disk) => !disk.cdrom && !disk.readonly);
  return volumes.filter(
    (volume) =>
      may("storage", { pool: volume.pool }) &&
      volume.used_by.every((user) => user === domain.name) &&
      written.some((disk) => disk.pool === volume.pool && disk.volume === volume.name),
  );
}

function Delete({ domain }: { domain: Domain }) {
  const own = ownVolumes(domain, useList<Volume>("volumes"));
  const names = own.map(volumeName);
  return (
    <DialogButton
      offered={may("create", { domain: domain.name })}
      danger
      label="Delete"
      title={`Delete ${domain.name}`}
      text={({ volumes }) =>
        volumes ? "The domain and all data on these volumes are lost." : "The domain is deleted; its volumes stay."
      }
      fields={own.length > 0 ? [{ name: "volumes", type: "checkbox", label: `Also delete ${names.join(", ")}` }] : []}
      command={({ volumes }) =>
        [command("undefine", domain.name), ...(volumes ? names : []).map((one) => command("vol", "delete", one))].join(
          " && ",
        )
      }
      run={async ({ volumes }) => {
        await post(awaited("domains", domain.name), {}, "DELETE");
        location.hash = "#/domains";
        for (const volume of volumes ? own : []) await deleteVolume(volume);
      }}
    />
  );
}

const name = (label: string, initial: string) => [{ name: "name", label, initial }];

/** Both need the right `create` on the whole cluster. */
function Copies({ domain }: { domain: Domain }) {
  return (
    <>
      <DialogButton
        label="Clone"
        title={`Clone ${domain.name}`}
        fields={name("Name; web[1-20] creates twenty domains", `${domain.name}-2`)}
        command={(draft) => command("clone", domain.name, draft.name!, "--full", "--no-start")}
        run={async (draft) => {
          const clones = namesOf(draft.name!).map((one) => ({ name: one }));
          await post(awaited("domains", domain.name, "clone"), { clones, full: true });
          if (clones.length === 1) show(draft.name!);
        }}
      />
      <DialogButton
        label="Convert"
        opener="Convert to template"
        title={`Convert ${domain.name} to a template`}
        text={() => "A template cannot be started or changed. New domains begin with its disks."}
        fields={name("Name of the template", domain.name)}
        command={(draft) => command("template", "create", draft.name!, "--from", domain.name)}
        run={async (draft) => {
          await post(awaited("domains", domain.name, "template"), { name: draft.name });
          location.hash = "#/create";
        }}
      />
    </>
  );
}

/** For a domain that is on no host. */
export function Life({ domain }: { domain: Domain }) {
  const disks = (domain.spec?.disks ?? []).flatMap(({ pool, volume, cdrom }) =>
    pool && volume && !cdrom ? [{ pool, name: volume }] : [],
  );
  return (
    <>
      {may("create", { project: domain.project }) && <Copies domain={domain} />}
      <DialogButton
        offered={may("change", { domain: domain.name })}
        label="Rename"
        title={`Rename ${domain.name}`}
        fields={name("New name", domain.name)}
        command={(draft) => command("rename", domain.name, draft.name!)}
        run={async (draft) => {
          await post(awaited("domains", domain.name, "rename"), { name: draft.name });
          show(draft.name!);
        }}
      />
      {disks.length > 0 && (
        <Download
          opener="Download disks"
          title={`Download the disks of ${domain.name}`}
          volumes={disks}
          domain={domain.name}
        />
      )}
      <ActionButton
        offered={may("create", { domain: domain.name }) && ["uefi", "ovmf"].includes(domain.spec?.firmware ?? "")}
        title={`Reset the NVRAM of ${domain.name}`}
        command={command("reset-nvram", domain.name)}
        run={() => post(awaited("domains", domain.name, "reset-nvram"))}
      >
        Reset NVRAM…
      </ActionButton>
      {!domain.spec?.protected && <Delete domain={domain} />}
    </>
  );
}
