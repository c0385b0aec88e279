// Pools with their space and their problems, volumes, and templates.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { AddPool } from "./addpool";
import { awaited, pathOf, post } from "../../api/api";
import { Conditions } from "../../components/conditions";
import { CheckButton } from "../../components/findings";
import { DialogButton } from "../../components/form";
import { bytes, count } from "../../components/format";
import { volumeName } from "../domains/newdomain";
import { Bar, DomainLinks, State, Table, Problems } from "../../components/parts";
import { may } from "../../api/rights";
import { seesCluster, useList } from "../../api/store";
import { downloadForm, mayDownload, Transfers, Upload } from "./transfers";
import { ImportUrl } from "./imports";
import type { Pool, Template, Volume } from "../../api/types";
import { loaded, Loading } from "../../components/loading";
import { Results, runAll } from "../../components/results";
import {
  createVolume,
  deleteVolume,
  freeIn,
  poolField,
  ReplicaActions,
  Replicas,
  sizeField,
  VolumeActions,
} from "./volumes";

const SHOWN = 200; // volumes; the search finds the others

function PoolRow({ pool }: { pool: Pool }) {
  const fullest = pool.hosts.find((at) => at.ok && at.free_bytes === freeIn(pool));
  const where = pool.shared ? "shared" : pool.replicas === 2 ? "two replicas" : "on each host";
  return (
    <tr data-pool={pool.name}>
      <th scope="row">{pool.name}</th>
      <td>
        {pool.target} <span class="muted">{where}</span>
      </td>
      <td>
        {fullest && (
          <>
            {bytes(fullest.free_bytes)} free of {bytes(fullest.capacity_bytes)}
            {!pool.shared && <span class="muted"> on {fullest.host}</span>}
            <Bar share={1 - fullest.free_bytes / fullest.capacity_bytes} label={`Space in use in ${pool.name}`} />
          </>
        )}
      </td>
      <td>
        {bytes(pool.provisioned_bytes)} <span class="muted">provisioned</span>
      </td>
      <td>
        <Problems hosts={pool.hosts} />
      </td>
      <td class="actions">
        <CheckButton
          what={`pool ${pool.name}`}
          path={pathOf("pools", pool.name, "check")}
          command={command("pool", "check", pool.name)}
        />
        {may("cluster") && pool.provisioned_bytes === 0 && (
          <DialogButton
            plain
            danger
            label="Remove"
            title={`Remove pool ${pool.name}`}
            text={() => "The cluster stops using the pool. The data in it stay."}
            command={() => command("pool", "delete", pool.name)}
            run={() => post(pathOf("pools", pool.name), {}, "DELETE")}
          />
        )}
      </td>
    </tr>
  );
}

const isDeletable = (volume: Volume) => volume.used_by.length === 0 && may("storage", { pool: volume.pool });

interface Selects {
  selected: Volume[];
  choose: (volumes: Volume[]) => void;
}

function Selection({ unused, selected, choose }: Selects & { unused: Volume[] }) {
  const names = selected.map(volumeName);
  async function deleteAll() {
    runAll(
      "Delete",
      "volume",
      selected.map((volume) => ({ name: volumeName(volume), run: () => deleteVolume(volume) })),
    );
    choose([]);
  }
  return (
    <div class="title" role="toolbar" aria-label="Actions for the volumes selected">
      <label class="check">
        <input
          type="checkbox"
          checked={selected.length === unused.length}
          onChange={(event) => choose(event.currentTarget.checked ? unused : [])}
        />
        Select all unused
      </label>
      {selected.length > 0 && (
        <DialogButton
          danger
          label="Delete"
          opener={`Delete ${count(names.length, "volume")}`}
          title={`Delete ${count(names.length, "volume")}`}
          text={() => `All data on these volumes are lost: ${names.join(", ")}.`}
          command={() => command("vol", "delete", ...names)}
          run={deleteAll}
        />
      )}
    </div>
  );
}

function VolumeRow({ volume, pools, selected, choose }: Selects & { volume: Volume; pools: Pool[] }) {
  const name = volumeName(volume);
  return (
    <tr data-volume={name}>
      <th scope="row">
        <label class="check">
          {may("storage", { pool: volume.pool }) && (
            <input
              type="checkbox"
              aria-label={`Select ${name}`}
              disabled={!isDeletable(volume)}
              checked={selected.includes(volume)}
              onChange={(event) =>
                choose(event.currentTarget.checked ? [...selected, volume] : selected.filter((one) => one !== volume))
              }
            />
          )}
          {name}
        </label>
      </th>
      <td>
        {bytes(volume.size_bytes)} <span class="muted">{volume.format}</span>
      </td>
      <td>
        <State state={volume.state} /> <span class="muted">{volume.reason}</span>
        <Replicas volume={volume} pools={pools} />
        <Conditions list={volume.conditions} />
      </td>
      <td>
        <DomainLinks names={volume.used_by} />
      </td>
      <td class="actions">
        <ReplicaActions volume={volume} />
        <VolumeActions volume={volume} pools={pools} />
        <DialogButton offered={mayDownload([volume])} plain title={`Download ${name}`} {...downloadForm([volume])} />
        {volume.used_by.length === 0 && (
          <DialogButton
            offered={may("storage", { pool: volume.pool })}
            plain
            danger
            label="Delete"
            title={`Delete ${name}`}
            text={() => "All data on the volume are lost."}
            command={() => command("vol", "delete", name)}
            run={() => deleteVolume(volume)}
          />
        )}
      </td>
    </tr>
  );
}

function Volumes({ pools }: { pools: Pool[] }) {
  const [searchText, setSearchText] = useState("");
  const writable = pools.filter((pool) => may("storage", { pool: pool.name }));
  const [chosen, setChosen] = useState<string[]>([]);
  const volumes = useList<Volume>("volumes");
  if (!loaded(volumes)) return <Loading reply={volumes} />;
  const list = volumes.filter((volume) => `${volumeName(volume)} ${volume.used_by}`.includes(searchText));
  // No action concerns a volume that the table does not show.
  const unused = list.slice(0, SHOWN).filter(isDeletable);
  const selected = unused.filter((volume) => chosen.includes(volumeName(volume)));
  const choose = (some: Volume[]) => setChosen(some.map(volumeName));
  return (
    <section class="panel" aria-label="Volumes">
      <header class="title">
        <h2>Volumes</h2>
        <div class="actions">
          <Upload />
          <ImportUrl />
          <DialogButton
            offered={writable.length > 0}
            label="Create"
            opener="New volume"
            title="Create a volume"
            fields={[{ name: "name", label: "Name" }, poolField(writable), sizeField]}
            command={({ pool, name, size }) => command("vol", "create", `${pool}/${name || "NAME"}`, `${size}G`)}
            run={({ pool, name, size }) =>
              createVolume(
                pools.find((one) => one.name === pool),
                name!,
                size!,
              )
            }
          />
        </div>
      </header>
      <input
        type="search"
        aria-label="Search volumes"
        placeholder="Pool, volume or domain"
        value={searchText}
        onInput={(event) => setSearchText(event.currentTarget.value)}
      />
      {unused.length > 0 && <Selection unused={unused} selected={selected} choose={choose} />}
      <Table columns={["Volume", "Size", "State", "Used by", ""]}>
        {list.slice(0, SHOWN).map((volume) => (
          <VolumeRow key={volumeName(volume)} volume={volume} pools={pools} selected={selected} choose={choose} />
        ))}
      </Table>
      {list.length > SHOWN && <p class="muted">and {list.length - SHOWN} more</p>}
      {list.length === 0 && <p class="muted">{searchText ? "No volume matches." : "There are no volumes yet."}</p>}
      <Results thing="volume" />
    </section>
  );
}

function Templates() {
  const templates = useList<Template>("templates");
  if (!loaded(templates)) return <Loading reply={templates} />;
  if (templates.length === 0) return null;
  return (
    <section class="panel" aria-label="Templates">
      <h2>Templates</h2>
      <Table columns={["Template", "Volumes", "Used by", ""]}>
        {templates.map(({ name, volumes, used_by }) => (
          <tr key={name} data-template={name}>
            <th scope="row">{name}</th>
            <td>{volumes.join(", ")}</td>
            <td>{count(used_by.length, "volume")}</td>
            <td class="actions">
              <DialogButton
                offered={may("create", { domain: name })}
                plain
                danger
                label="Delete"
                title={`Delete template ${name}`}
                command={() => command("template", "delete", name)}
                run={() => post(awaited("templates", name), {}, "DELETE")}
              />
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

export function StoragePage() {
  const pools = useList<Pool>("pools");
  if (!loaded(pools)) return <Loading reply={pools} title="Storage" />;
  return (
    <>
      <header class="title">
        <h1>Storage</h1>
      </header>
      <section class="panel" aria-label="Pools">
        <header class="title">
          <h2>Pools</h2>
          <div class="actions">{may("cluster") && <AddPool />}</div>
        </header>
        <Table columns={["Pool", "Place", "Space", "Volumes", "State", ""]}>
          {pools.map((pool) => (
            <PoolRow key={pool.name} pool={pool} />
          ))}
        </Table>
        {pools.length === 0 && (
          <p class="muted">{seesCluster.value ? "There are no pools yet." : "You have no role on any pool."}</p>
        )}
      </section>
      <Transfers />
      {pools.length > 0 && <Volumes pools={pools} />}
      <Templates />
    </>
  );
}
