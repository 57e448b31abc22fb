// The fields of the API's responses that the page reads. Only the type checker uses this file.

type Tone = "good" | "warning" | "bad" | "neutral";

interface Status {
  node: {
    id: string; hostname: string; version: string; ipv4?: string; ipv6?: string; port?: number; site?: string;
    nat?: string; observed?: string[]; mapped?: string; mappedBy?: string; exit?: string[]; warnings?: string[];
  };
  mesh?: { name: string };
  peers: Peer[];
  cluster: {
    phase: string; health: "none" | "pending" | "healthy" | "degraded" | "unavailable";
    founder?: string; reason?: string; members?: string[]; agents?: string[]; leaseVoters?: string[];
    sites?: { name: string; machines: string[] }[];
    servers?: number; serversResponding?: number; snapshotAgeSeconds?: number; findings?: Finding[];
    offSiteBackupAgeSeconds?: number;
    changes?: { id: string; hostname: string; change: string; phase: string; waitingFor: string }[];
  };
  routes?: Route[];
  services?: { id: string; kind: string; names: string[]; addresses: string[]; ports: string[]; readyMachines?: string[] }[];
  guests?: Guest[];
  exit?: { node: string; state: string; families: string[]; fallback: string; reason?: string; bypassed?: boolean };
}

interface Peer {
  id: string; hostname?: string; ipv4?: string; ipv6?: string; exit?: string[];
  state: "known" | "alive" | "suspect" | "dead" | "left"; lastSeenSeconds?: number; stateAgeSeconds?: number;
  path?: "direct" | "relay"; pathState?: "active" | "idle" | "probing"; pathReason?: string;
  tunnelFailed?: boolean;
  endpoint?: string; relay?: string; via?: string; candidates?: string[]; suite?: string;
  rttMs?: number; rttAgeSeconds?: number; lossRatio?: number; lastHandshakeSeconds?: number;
  rxBytes?: number; txBytes?: number;
}

interface Finding { code: string; level: string; machine?: string; text: string; fix?: string }

interface Diagnostic extends Finding { section: string; kind?: string; steps?: { condition?: string; action: string }[] }
interface DoctorReport { findings: Diagnostic[] }

interface Logs { records: { time: string; level: string; message: string }[] }

interface AdminAction { id: string; state: "proposed" | "planned" | "done" | "failed"; lines: string[]; invitation?: string }

interface ClusterDetails { policy?: string; endpoints?: string[]; explanation?: { facts: string[]; next: string[] } }

interface Upkeep {
  machines: { hostname: string; snapshotAgeSeconds?: number; certificateDays?: number; version?: string }[];
}

interface Route {
  network: string; lan?: string; state: string; offeredBy: string[]; acceptedBy?: string[]; carrier?: string; reason?: string;
}

interface NameRecord { name: string; type: string; data: string; ttl: number; owner: string; served: boolean; warning?: string }

interface Guest {
  name: string; ipv4?: string; ipv6: string; publicKey: string; member?: string; addedBy: string; allowExit?: boolean;
  lastHandshakeSeconds?: number; rxBytes?: number; txBytes?: number;
}

interface GuestAccess {
  guest: Guest; publicKey: string; endpoints: string[]; isLocal: boolean; networks: string[];
  nameServers: string[]; zone: string;
}

interface Config { options: NodeOption[]; notes: string[] }

interface NodeOption {
  name: string; values?: string[]; defaultValue: string; source: string; location?: string;
  live: boolean; restartPending: boolean; help?: string; isList?: boolean;
}

interface AdminLog {
  owner: string;
  entries: { hash: string; signer: string; dateUnixSeconds: number; kind: string; text: string }[];
}

interface Trust {
  owner: string; admins: string[]; tokenOpen: boolean; invitations: { state: string }[];
  pending: { id: string; lastSeenSeconds: number }[]; alarms: { code: string; text: string; fix: string }[];
}

interface Access {
  policy?: Policy;
  machines: { id: string; hostname?: string; groups: string[] }[];
  guests: { publicKey: string; name?: string; groups: string[] }[];
  denials: {
    direction: string; source: string; destination: string; sourceName?: string; destinationName?: string;
    service?: string; lastSeenSeconds: number; text: string; fix?: string;
  }[];
}

interface Policy {
  version: number; readable: boolean; groups: Record<string, string[]>; yaml: string;
  rules: { line: number; from: string[]; to: string[]; allow: string[] }[];
}
