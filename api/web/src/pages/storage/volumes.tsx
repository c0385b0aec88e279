// The actions on volumes, for the storage page and for the disks of a domain.
import { command } from "../domains/actions";
import { awaited, post } from "../../api/api";
import { DialogButton, type Field } from "../../components/form";
import { bytes, GIB } from "../../components/format";
import { formatIn, isIso, volumeName } from "../domains/newdomain";
import { may } from "../../api/rights";
import type { Pool, Volume } from "../../api/types";

const pathTo = (volume: { pool: string; name: string }, ...more: string[]) =>
  awaited("volumes", volume.pool, volume.name, ...more);

export const createVolume = (pool: Pool | undefined, name: string, gib: string) =>
  post(awaited("volumes"), {
    volume: { pool: pool?.name, name, format: formatIn(pool), size_bytes: Number(gib) * GIB },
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
    `${pool.name} (${isFinite(freeIn(pool)) ? `${bytes(freeIn(pool))} free` : "unreachable"})`,
  ]),
});

export const sizeField: Field = { name: "size", label: "Size (GiB)", type: "number", initial: "32" };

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
