"""The subjects of the soak test. Each may use the objects of those before it."""

from lab.soak.subjects.access import Access
from lab.soak.subjects.accounts import Accounts
from lab.soak.subjects.backup_plans import BackupPlans
from lab.soak.subjects.backups import Backups
from lab.soak.subjects.configurations import Configurations
from lab.soak.subjects.disks import Disks
from lab.soak.subjects.domains import Domains
from lab.soak.subjects.dry_runs import DryRuns
from lab.soak.subjects.firewall import Firewall
from lab.soak.subjects.guests import Guests
from lab.soak.subjects.harm import Harm
from lab.soak.subjects.health import Health
from lab.soak.subjects.hosts import Hosts
from lab.soak.subjects.labels import Labels
from lab.soak.subjects.leaks import Leaks
from lab.soak.subjects.networks import Networks
from lab.soak.subjects.notifications import Notifications
from lab.soak.subjects.outages import Outages
from lab.soak.subjects.policies import Policies
from lab.soak.subjects.projects import Projects
from lab.soak.subjects.replicas import Replicas
from lab.soak.subjects.repositories import Repositories
from lab.soak.subjects.snapshots import Snapshots
from lab.soak.subjects.storage import Storage
from lab.soak.subjects.system_disks import SystemDisks
from lab.soak.subjects.volumes import Volumes

SUBJECTS = (
    Outages,
    SystemDisks,
    Hosts,
    Storage,
    Volumes,
    Networks,
    Domains,
    Harm,
    Guests,
    Configurations,
    DryRuns,
    Disks,
    Snapshots,
    Replicas,
    Repositories,
    Backups,
    BackupPlans,
    Labels,
    Policies,
    Firewall,
    Projects,
    Access,
    Accounts,
    Notifications,
    Health,
    Leaks,
)
