// The disks, CD-ROM drives and NICs of a domain, and their changes. A running guest gets them at once.
import { command } from "./actions";
import { awaited, post } from "../../api/api";
import { Conditions } from "../../components/conditions";
import { DialogButton, type Field } from "../../components/form";
import { bytes, diskName } from "../../components/format";
import { DEFAULT_FORMAT, freeVdev, isIso, volumeName } from "./newdomain";
import { grantedOn, may } from "../../api/rights";
import { useList } from "../../api/store";
import type { Disk, Domain, DomainInFull, Network, Pool, Volume } from "../../api/types";
import { all, loaded, Loading } from "../../components/loading";
import { poolField, Replicas, sizeField, VolumeActions, withNewVolume } from "../storage/volumes";

export const change = (domain: string, what: object) => post(awaited("domains", domain, "change"), what);

export const cdromField = (volumes: Volume[]): Field => ({
  name: "iso",
  label: "ISO image",
  optional: true,
  options: [...volumes.filter(isIso).map((volume) => [volumeName(volume)]), ["", "None"]],
});

/** Offers the networks to which the user may connect a NIC. */
export const networkField = (networks: Network[]): Field => ({
  name: "network",
  label: "Network",
  optional: true,
  options: may("network")
    ? [...networks.map((network) => [network.name]), ["", "The hosts' default bridge"]]
    : grantedOn("network", "network").map((name) => [name]),
});

function AddDisk({ domain, pools, volumes }: { domain: Domain; pools: Pool[]; volumes: Volume[] }) {
  const vdev = freeVdev(domain.spec?.disks ?? []);
  const name = `${domain.name}-${vdev}`;
  const unused = volumes.filter(
    (volume) =>
      volume.used_by.length === 0 && volume.state === "ready" && !isIso(volume) && may("change", { pool: volume.pool }),
  );
  const forNew = pools.filter(({ name: pool }) => may("change", { pool }) && may("storage", { pool }));
  const isNew = ({ volume }: Record<string, string>) => !volume;
  const attach = (pool: string, volume: string, format: string) =>
    change(domain.name, { attach_disk: { vdev, pool, volume, format, discard: true } });
  return (
    <DialogButton
      offered={may("change", { domain: domain.name }) && forNew.length + unused.length > 0}
      label="Add"
      opener="Add disk"
      title={`Add disk ${vdev} to ${domain.name}`}
      fields={[
        {
          name: "volume",
          label: "Volume",
          optional: true,
          options: [
            ...(forNew.length > 0 ? [["", `New: ${name}`]] : []),
            ...unused.map((volume) => [volumeName(volume)]),
          ],
        },
        { ...poolField(forNew), when: isNew },
        { ...sizeField, when: isNew },
      ]}
      command={({ volume, pool, size }) =>
        (volume ? "" : `${command("vol", "create", `${pool}/${name}`, `${size}G`)} && `) +
        command("vol", "attach", volume || `${pool}/${name}`, domain.name)
      }
      run={(draft) => {
        const old = unused.find((volume) => volumeName(volume) === draft.volume);
        const pool = pools.find((one) => one.name === draft.pool);
        if (old) return attach(old.pool, old.name, old.format);
        return withNewVolume(pool, name, draft.size!, () => attach(draft.pool!, name, DEFAULT_FORMAT));
      }}
    />
  );
}

function ChangeCdrom({ domain, disk, volumes }: { domain: string; disk: Disk; volumes: Volume[] }) {
  return (
    <DialogButton
      offered={may("change", { domain })}
      plain
      label="Change"
      title={`Change the CD-ROM in ${disk.vdev} of ${domain}`}
      fields={[cdromField(volumes)]}
      command={({ iso }) => command(iso ? "cd-insert" : "cd-eject", domain, disk.vdev, ...(iso ? [iso] : []))}
      run={({ iso }) => {
        const [pool, volume] = iso!.split("/");
        const what = iso ? { pool, volume, cdrom: true, readonly: true } : { empty: true };
        return change(domain, { medium: { vdev: disk.vdev, ...what } });
      }}
    />
  );
}

function DiskRow({ owner, disk, pools, volumes }: { owner: Domain; disk: Disk; pools: Pool[]; volumes: Volume[] }) {
  const domain = owner.name;
  const volume = volumes.find((one) => one.pool === disk.pool && one.name === disk.volume);
  return (
    <tr data-disk={disk.vdev}>
      <th scope="row">{disk.vdev}</th>
      <td>
        {diskName(disk)}
        {volume && (
          <>
            <Replicas volume={volume} pools={pools} />
            <Conditions list={volume.conditions} />
          </>
        )}
      </td>
      <td class="muted">
        {disk.cdrom
          ? "CD-ROM"
          : [volume && bytes(volume.size_bytes), disk.readonly && "read-only"].filter(Boolean).join(", ")}
      </td>
      <td class="actions">
        {disk.cdrom ? (
          <ChangeCdrom domain={domain} disk={disk} volumes={volumes} />
        ) : (
          <>
            {volume && <VolumeActions volume={volume} pools={pools} />}
            <DialogButton
              offered={may("change", { domain }) && !owner.spec?.protected}
              plain
              danger
              label="Detach"
              title={`Detach ${disk.vdev} from ${domain}`}
              text={() => "Unmount it in the guest first. The volume and its data stay."}
              command={() => command("block-detach", domain, disk.vdev)}
              run={() => change(domain, { detach_disk: disk.vdev })}
            />
          </>
        )}
      </td>
    </tr>
  );
}

function Nics({ domain, networks }: { domain: DomainInFull; networks: Field }) {
  const nics = domain.spec.nics ?? [];
  return (
    <>
      <header class="title">
        <h2>NICs</h2>
        <div class="actions">
          <DialogButton
            offered={may("change", { domain: domain.name }) && networks.options!.length > 0}
            label="Add"
            opener="Add NIC"
            title={`Add a NIC to ${domain.name}`}
            fields={[networks]}
            command={({ network }) => command("network-attach", domain.name, ...(network ? [`bridge=${network}`] : []))}
            run={({ network }) => change(domain.name, { attach_nic: { bridge: network } })}
          />
        </div>
      </header>
      <table class="rows">
        <tbody>
          {nics.map((nic) => (
            <tr key={nic.mac} data-nic={nic.mac}>
              <th scope="row">{nic.bridge || "default bridge"}</th>
              <td>{nic.mac}</td>
              <td class="muted">{nic.ip}</td>
              <td class="actions">
                <DialogButton
                  offered={may("change", { domain: domain.name })}
                  plain
                  danger
                  label="Remove"
                  title={`Remove NIC ${nic.mac} from ${domain.name}`}
                  text={() => "The guest loses its connections through this NIC."}
                  command={() => command("network-detach", domain.name, nic.mac)}
                  run={() => change(domain.name, { detach_nic: nic.mac })}
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {nics.length === 0 && <p class="muted">None</p>}
    </>
  );
}

export function Hardware({ domain }: { domain: DomainInFull }) {
  const reply = all(useList<Pool>("pools"), useList<Volume>("volumes"), useList<Network>("networks"));
  if (!loaded(reply))
    return (
      <div class="panel">
        <h2>Disks and NICs</h2>
        <Loading reply={reply} />
      </div>
    );
  const [pools, volumes, networks] = reply;
  const disks = domain.spec.disks ?? [];
  return (
    <section class="panel" aria-label="Disks and NICs">
      <header class="title">
        <h2>Disks</h2>
        <div class="actions">
          <AddDisk domain={domain} pools={pools} volumes={volumes} />
        </div>
      </header>
      <table class="rows">
        <tbody>
          {disks.map((disk) => (
            <DiskRow key={disk.vdev} owner={domain} disk={disk} pools={pools} volumes={volumes} />
          ))}
        </tbody>
      </table>
      {disks.length === 0 && <p class="muted">None</p>}
      <Nics domain={domain} networks={networkField(networks)} />
    </section>
  );
}
