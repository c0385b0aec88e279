// The table of pages. The side bar, the search and the router read it.
import type { FunctionComponent } from "preact";
import { hasRole, may, mayInAPool } from "../api/rights";
import { seesCluster } from "../api/store";
import { lazy } from "../components/lazy";
import { ClusterPage } from "../pages/cluster/cluster";
import { DomainsPage } from "../pages/domains/domains";

export interface Page {
  path: string;
  title: string;
  /** Further words by which the search finds it. */
  keywords: string;
  /** find: the second segment of the address. */
  page: FunctionComponent<{ find?: string }>;
  /** It shows nothing to users whose roles are only on some domains or pools. */
  ofCluster?: boolean;
  /** Users without a role can use it. */
  withoutRole?: boolean;
  /** Whether the user has the rights that all of the page needs. */
  offered?: () => boolean;
}

/** In the order of the side bar. */
export const groups: { title: string; pages: Page[] }[] = [
  {
    title: "",
    pages: [
      {
        path: "",
        title: "Overview",
        keywords: "cluster status problems home",
        page: ClusterPage,
      },
      {
        path: "domains",
        title: "Domains",
        keywords: "virtual machines vms guests",
        page: DomainsPage,
      },
      {
        path: "hosts",
        title: "Hosts",
        keywords: "nodes servers fencing",
        page: lazy(() => import("../pages/hosts/hosts"), "HostsPage"),
        ofCluster: true,
      },
      {
        path: "balancing",
        title: "Balancing",
        keywords: "load balancer rebalance drs scheduler policy",
        page: lazy(() => import("../pages/cluster/balancing"), "BalancingPage"),
        ofCluster: true,
      },
    ],
  },
  {
    title: "Data",
    pages: [
      {
        path: "storage",
        title: "Storage",
        keywords: "pools volumes disks images iso templates upload",
        page: lazy(() => import("../pages/storage/storage"), "StoragePage"),
      },
      {
        path: "backups",
        title: "Backups",
        keywords: "restore repositories plans",
        page: lazy(() => import("../pages/backups/backupspage"), "BackupsPage"),
      },
    ],
  },
  {
    title: "Network",
    pages: [
      {
        path: "networks",
        title: "Networks",
        keywords: "bridges vlan",
        page: lazy(() => import("../pages/network/networks"), "NetworksPage"),
        ofCluster: true,
      },
      {
        path: "firewall",
        title: "Firewall",
        keywords: "rule sets security groups",
        page: lazy(() => import("../pages/network/firewall"), "FirewallPage"),
        ofCluster: true,
      },
      {
        path: "links",
        title: "Cluster links",
        keywords: "corosync rings redundancy",
        page: lazy(() => import("../pages/hosts/links"), "LinksPage"),
        ofCluster: true,
      },
      {
        path: "peers",
        title: "Peer clusters",
        keywords: "peers remote cross-cluster migration",
        page: lazy(() => import("../pages/cluster/peers"), "PeersPage"),
        ofCluster: true,
      },
    ],
  },
  {
    title: "Availability",
    pages: [
      {
        path: "rules",
        title: "Placement rules",
        keywords: "affinity",
        page: lazy(() => import("../pages/cluster/rules"), "RulesPage"),
        ofCluster: true,
      },
      {
        path: "maintenance",
        title: "Maintenance",
        keywords: "rolling update self-test",
        page: lazy(() => import("../pages/hosts/maintenance"), "MaintenancePage"),
        ofCluster: true,
      },
      {
        path: "live-update",
        title: "Live update",
        keywords: "qemu upgrade outdated",
        page: lazy(() => import("../pages/hosts/liveupdate"), "LiveUpdatePage"),
        ofCluster: true,
      },
      {
        path: "whatif",
        title: "What if",
        keywords: "failure simulation ha",
        page: lazy(() => import("../pages/cluster/whatif"), "WhatIfPage"),
        ofCluster: true,
      },
    ],
  },
  {
    title: "Activity",
    pages: [
      {
        path: "tasks",
        title: "Tasks",
        keywords: "jobs",
        page: lazy(() => import("../pages/cluster/tasks"), "TasksPage"),
      },
      {
        path: "timeline",
        title: "Timeline",
        keywords: "events incidents history log",
        page: lazy(() => import("../pages/cluster/timeline"), "TimelinePage"),
      },
      {
        path: "audit",
        title: "Audit",
        keywords: "log",
        page: lazy(() => import("../pages/access/audit"), "AuditPage"),
        offered: () => may("audit"),
      },
    ],
  },
  {
    title: "Administration",
    pages: [
      {
        path: "settings",
        title: "Settings",
        keywords: "options configuration cluster file yaml",
        page: lazy(() => import("../pages/cluster/settings"), "SettingsPage"),
        ofCluster: true,
      },
      {
        path: "devices",
        title: "Devices",
        keywords: "pci usb gpu passthrough",
        page: lazy(() => import("../pages/hosts/devices"), "DevicesPage"),
        ofCluster: true,
      },
      {
        path: "users",
        title: "Users",
        keywords: "roles permissions rights tokens",
        page: lazy(() => import("../pages/access/users"), "UsersPage"),
        offered: () => may("access"),
      },
      {
        path: "projects",
        title: "Projects",
        keywords: "tenants quotas",
        page: lazy(() => import("../pages/access/projects"), "ProjectsPage"),
      },
      {
        path: "notifications",
        title: "Notifications",
        keywords: "alerts mail webhooks",
        page: lazy(() => import("../pages/cluster/notifications"), "NotificationsPage"),
        ofCluster: true,
      },
      {
        path: "certificates",
        title: "Certificates",
        keywords: "tls ca",
        page: lazy(() => import("../pages/cluster/certificates"), "CertificatesPage"),
        ofCluster: true,
      },
    ],
  },
];

/** The pages that are not in the side bar. */
const unlisted: Page[] = [
  {
    path: "create",
    title: "New domain",
    keywords: "create vm virtual machine",
    page: lazy(() => import("../pages/domains/create"), "CreatePage"),
    offered: () => mayInAPool("create"),
  },
  {
    path: "account",
    title: "Your account",
    keywords: "password tokens",
    page: lazy(() => import("../pages/access/account"), "AccountPage"),
    withoutRole: true,
  },
  {
    path: "security",
    title: "Second factors",
    keywords: "totp 2fa security keys",
    page: lazy(() => import("../pages/access/secondfactors"), "SecondFactors"),
    withoutRole: true,
  },
];

export const pages = [...groups.flatMap((group) => group.pages), ...unlisted];

/** An unknown address leads to the first page. */
export const pageAt = (path = "") => pages.find((page) => page.path === path) ?? pages[0]!;

export const mayOpen = (page: Page) =>
  !!page.withoutRole || (hasRole.value && (seesCluster.value || !page.ofCluster) && page.offered?.() !== false);
