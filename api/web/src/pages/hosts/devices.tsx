// PCI and USB devices: what the hosts have, their names in the cluster, and their domains (docs/admin/devices.md).
import { useState } from "preact/hooks";
import { awaited, finished, pathOf, post } from "../../api/api";
import { may } from "../../api/rights";
import { domains, hosts, reload, useList, useResource } from "../../api/store";
import type { DeviceView, HostDevicesView } from "../../api/types";
import { DialogButton } from "../../components/form";
import { Loaded } from "../../components/loading";
import { Command, DomainLinks, Table } from "../../components/parts";
import { command } from "../domains/actions";

/** name: of the device that is changed; without one it is created. */
function NameDevice({ opener, name, match }: { opener: string; name?: string; match?: string }) {
  return (
    <DialogButton
      offered={may("cluster")}
      plain={!!match}
      label={name ? "Change" : "Add"}
      opener={opener}
      title={name ? `Change device ${name}` : "Add a device"}
      text={() =>
        "The name stands for all matching devices on all hosts: pci:VENDOR:PRODUCT, usb:VENDOR:PRODUCT or mdev:TYPE. " +
        "Append ,host=HOST or ,address=ADDRESS to narrow it."
      }
      fields={[
        { name: "name", label: "Name", example: "gpu", initial: name, when: () => !name },
        { name: "match", label: "Matches", example: "pci:10de:2204", initial: match },
      ]}
      command={(device) => command("device", name ? "set" : "create", device.name || "NAME", device.match || "MATCH")}
      run={(device) => post("devices", { device, change: !!name })}
    />
  );
}

function DeviceActions({ name, match, attached_to }: DeviceView) {
  const usb = match.startsWith("usb:");
  const choice = (names: string[]) =>
    [...new Set(names)].filter((domain) => may("change", { domain })).map((one) => [one]);
  const candidates = choice(domains.value.map((domain) => domain.name));
  const owners = choice(attached_to);
  const change = (domain: string, verb: string) =>
    finished(post(awaited("domains", domain, "change"), { [`${verb}_${usb ? "usb" : "pci"}`]: name })).then(() =>
      reload("devices"),
    );
  return (
    <td class="actions">
      <DialogButton
        offered={may("devices", { device: name }) && candidates.length > 0}
        plain
        label="Attach"
        title={`Attach ${name} to a domain`}
        text={() => "A running domain gets a free one of its host at once. It cannot migrate while it has the device."}
        fields={[{ name: "domain", label: "Domain", options: candidates }]}
        command={({ domain }) => command(usb ? "usbdev-attach" : "pci-attach", domain!, name)}
        run={({ domain }) => change(domain!, "attach")}
      />
      <DialogButton
        offered={owners.length > 0}
        plain
        label="Detach"
        title={`Detach ${name} from a domain`}
        text={() => "A running guest loses the device at once."}
        fields={[{ name: "domain", label: "Domain", options: owners }]}
        command={({ domain }) => command(usb ? "usbdev-detach" : "pci-detach", domain!, name)}
        run={({ domain }) => change(domain!, "detach")}
      />
      <NameDevice opener="Change" name={name} match={match} />
      <DialogButton
        offered={may("cluster")}
        plain
        danger
        label="Delete"
        title={`Delete the name ${name}`}
        command={() => command("device", "delete", name)}
        run={() => post(pathOf("devices", name), {}, "DELETE")}
      />
    </td>
  );
}

function NamedDevices({ devices }: { devices: DeviceView[] }) {
  if (devices.length === 0) return <p class="muted">No device has a name yet. Choose one of a host below.</p>;
  return (
    <Table columns={["Device", "Matches", "Hosts", "Domains", ""]}>
      {devices.map((device) => (
        <tr key={device.name} data-device={device.name}>
          <th scope="row">{device.name}</th>
          <td>
            <code class="lines">{device.match}</code>
          </td>
          <td>{device.availability}</td>
          <td>
            <DomainLinks names={device.attached_to} />
          </td>
          <DeviceActions {...device} />
        </tr>
      ))}
    </Table>
  );
}

function HostDeviceTable({ name, devices }: HostDevicesView) {
  if (devices.length === 0) return <p class="muted">{name} reports no PCI or USB devices.</p>;
  return (
    <Table columns={["Address", "Device", "Use", ""]}>
      {[...devices]
        .sort((a, b) => +!!a.obstacle - +!!b.obstacle)
        .map((one) => (
          <tr key={one.address + one.match} data-address={one.address}>
            <th scope="row">{one.address}</th>
            <td>
              {one.product} <code class="muted lines">{one.match}</code>
            </td>
            <td>
              <p>
                {one.obstacle ? (
                  <span class="muted">Not for domains: {one.obstacle}</span>
                ) : one.domains.length > 0 ? (
                  <DomainLinks names={one.domains} />
                ) : (
                  <span class="state good">free</span>
                )}
                {one.names.length > 0 && <small> as {one.names.join(", ")}</small>}
              </p>
            </td>
            <td class="actions">{!one.obstacle && <NameDevice opener="Give a name" match={one.match} />}</td>
          </tr>
        ))}
    </Table>
  );
}

function HostDevices() {
  const [host, setHost] = useState(hosts.value[0]!.name);
  const reply = useResource<HostDevicesView>(pathOf("host-devices", host));
  return (
    <section class="panel" aria-label="Devices of a host">
      <header class="title">
        <h2>Devices of</h2>
        <div>
          <select name="host" aria-label="Host" value={host} onChange={(e) => setHost(e.currentTarget.value)}>
            {hosts.value.map(({ name }) => (
              <option value={name}>{name}</option>
            ))}
          </select>
        </div>
      </header>
      <Loaded reply={reply}>{(found) => <HostDeviceTable {...found} />}</Loaded>
      <Command text={command("device", "list", host)} />
    </section>
  );
}

export function DevicesPage() {
  return (
    <>
      <header class="title">
        <h1>Devices</h1>
        <div class="actions">
          <NameDevice opener="Add a device" />
        </div>
      </header>
      <p class="muted">
        To pass a PCI or USB device through, give it a name, and attach that to a domain. The domain then starts on a
        host that has a free one.
      </p>
      <section class="panel" aria-label="Named devices">
        <h2>Named devices</h2>
        <Loaded reply={useList<DeviceView>("devices")}>{(devices) => <NamedDevices devices={devices} />}</Loaded>
      </section>
      <HostDevices />
    </>
  );
}
