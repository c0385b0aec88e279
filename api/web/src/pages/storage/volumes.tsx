// The actions on volumes, for the storage page and for the disks of a domain.
import { command } from "../domains/actions";
import { awaited, finished, post } from "../../api/api";
import { DialogButton, type Field } from "../../components/form";
import { bytes, clock, GIB } from "../../components/format";
import { DEFAULT_FORMAT, isIso, volumeName } from "../domains/newdomain";
import { State } from "../../components/parts";
import { replicasOf } from "./replicas";
import { may } from "../../api/rights";
import { loaded } from "../../components/loading";
import { useList } from "../../api/store";
import type { Pool, Volume } from "../../api/types";

const pathTo = (volume: { pool: string; name: string }, ...more: string[]) =>
  awaited("volumes", volume.pool, volume.name, ...more);

export const createVolume = (pool: Pool | undefined, name: string, gib: string) =>
  post(awaited("volumes"), {
    volume: { pool: pool?.name, name, format: DEFAULT_FORMAT, size_bytes: Number(gib) * GIB },
  });

export const deleteVolume = (volume: { pool: string; name: string }) => post(pathTo(volume), {}, "DELETE");

/** Runs `use` with a new volume, and deletes the volume again if it has not become a disk. */
export async function withNewVolume(pool: Pool | undefined, name: string, gib: string, use: () => Promise<unknown>) {
  await createVolume(pool, name, gib);
  try {
    await use();
  } catch (error) {
    // The cluster refuses this for a volume that a domain has.
    await deleteVolume({ pool: pool!.name, name }).catch(() => {});
    throw error;
  }
}

/** The free space on the host that has the least. */
export const freeIn = (pool: Pool) => Math.min(...pool.hosts.filter((at) => at.ok).map((at) => at.free_bytes));

export const poolField = (pools: Pool[], label = "Pool"): Field => ({
  name: "pool",
  label,
  options: pools.map((pool) => [
    pool.name,
    `${pool.name} (${isFinite(freeIn(pool)) ? `${bytes(freeIn(pool))} free` : "no host reports it ready"})`,
  ]),
});

/** Offers the pools in which the user may create volumes. */
export function usePoolField(): Field {
  const pools = useList<Pool>("pools");
  return {
    ...poolField(loaded(pools) ? pools.filter(({ name: pool }) => may("storage", { pool })) : []),
    source: pools,
  };
}

export const sizeField: Field = { name: "size", label: "Size (GiB)", type: "number", initial: "32" };

const isReplicated = (volume: Volume, pools: Pool[]) =>
  !!volume.replica_host || pools.some((pool) => pool.name === volume.pool && pool.replicas > 1);

/** Nothing for a volume of a pool that is not replicated. */
export function Replicas({ volume, pools }: { volume: Volume; pools: Pool[] }) {
  if (!isReplicated(volume, pools) || !volume.host) return null;
  return (
    <p class="replicas">
      {replicasOf(volume).map(({ host, state }) => (
        <span key={host} data-replica={host}>
          <State state={state} quiet /> {host}: <span aria-hidden="true">{state}</span>
        </span>
      ))}
      {!volume.replica_host && <span class="bad">no second replica</span>}
      {!!volume.verified_ms && <span class="muted">verified or created {clock(volume.verified_ms)}</span>}
    </p>
  );
}

export function ReplicaActions({ volume }: { volume: Volume }) {
  const name = volumeName(volume);
  const replicas = replicasOf(volume);
  return (
    <>
      <DialogButton
        offered={may("storage", { pool: volume.pool }) && !!volume.replica_host}
        plain
        label="Verify"
        title={`Verify the replicas of ${name}`}
        text={() => "Both hosts read the whole volume and compare it. Its guest keeps running."}
        fields={[
          {
            name: "repair",
            type: "checkbox",
            label: `Repair: overwrite what differs on ${volume.replica_host} with the data of ${volume.host}`,
          },
        ]}
        command={({ repair }) => command("vol", "verify", name, ...(repair ? ["--repair"] : []))}
        run={({ repair }) => finished(post(pathTo(volume, "verify"), { repair: !!repair }))}
      />
      <DialogButton
        offered={may("cluster") && replicas.some(({ state }) => state !== "current")}
        plain
        danger
        label="Promote"
        title={`Promote a replica of ${name}`}
        text={() => "For a volume whose current replica is lost or damaged. Its domain must be stopped."}
        fields={[
          {
            name: "host",
            label: "Replica to keep",
            options: replicas.map(({ host, state }) => [host, `${host} (${state})`]).reverse(),
          },
        ]}
        command={({ host }) => command("vol", "promote", name, host!)}
        run={({ host }) => post(pathTo(volume, "promote"), { host })}
      />
    </>
  );
}

export function VolumeActions({ volume, pools }: { volume: Volume; pools: Pool[] }) {
  const name = volumeName(volume);
  const others = pools.filter((pool) => pool.name !== volume.pool);
  return (
    <>
      <DialogButton
        offered={may("storage", { pool: volume.pool }) && !isIso(volume)}
        plain
        label="Grow"
        title={`Grow ${name}`}
        text={() => `It has ${bytes(volume.size_bytes)} now. A volume cannot shrink again.`}
        fields={[{ ...sizeField, label: "Add (GiB)", initial: "10" }]}
        command={({ size }) => command("vol", "resize", name, `+${size}G`)}
        run={({ size }) => post(pathTo(volume, "resize"), { more_bytes: Number(size) * GIB })}
      />
      {others.length > 0 && may("storage") && (
        <DialogButton
          plain
          label="Move"
          title={`Move ${name}`}
          fields={[poolField(others, "To pool")]}
          command={({ pool }) => command("vol", "move", name, pool!)}
          run={({ pool }) => post(pathTo(volume, "move"), { to: pool })}
        />
      )}
    </>
  );
}
