//! A test network: one namespace per node and one for the clients, joined by a bridge that can drop traffic in one or
//! both directions.

use std::fs::File;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::{need_program, need_root, tool};
use crate::failure::{Failure, Result, require};

/// Last octet of the clients' IP address. Nodes use their node ids.
const CLIENT_HOST: u8 = 100;

static LABS: AtomicU32 = AtomicU32::new(0);

/// A set of bridged network namespaces for partition tests, removed when this value is dropped.
pub struct NamespaceNetwork {
    /// Name prefix of all namespaces in this network.
    stem: String,
    /// The highest node id.
    nodes: AtomicU32,
}

/// Fails unless this machine can create network namespaces and nftables rules.
pub fn preflight() -> Result<()> {
    need_root("a network laboratory")?;
    need_program("ip", "iproute2")?;
    need_program("nsenter", "util-linux")?;
    need_program("nft", "nftables")
}

impl NamespaceNetwork {
    /// Creates a namespace for each of `nodes` nodes and one for the clients, and bridges them.
    pub fn new(nodes: u32) -> Result<NamespaceNetwork> {
        preflight()?;
        let number = LABS.fetch_add(1, Ordering::Relaxed);
        let lab = NamespaceNetwork {
            stem: format!("cnv{}x{number}", std::process::id()),
            nodes: AtomicU32::new(0),
        };
        let switch = lab.switch();
        ip(&format!("netns add {switch}"))?;
        ip(&format!("-n {switch} link add br0 type bridge"))?;
        ip(&format!("-n {switch} link set br0 up"))?;
        for id in 1..=nodes {
            lab.add_node(id)?;
        }
        lab.plug(&lab.clients(), CLIENT_HOST)?;
        Ok(lab)
    }

    /// Address of a node.
    pub fn ip(&self, id: u32) -> Ipv4Addr {
        address(id as u8)
    }

    /// Returns the command prefix that runs a process in a node's namespace.
    pub fn exec_prefix(&self, id: u32) -> Vec<String> {
        enter(&self.namespace(id)).to_vec()
    }

    /// Drops all packets for each `(from, to)` pair of nodes, replacing any earlier partition.
    pub fn cut(&self, pairs: &[(u32, u32)]) -> Result<()> {
        let rules = pairs.iter().map(|(from, to)| {
            format!(
                "iifname \"p{from}\" oifname \"p{to}\" counter drop
"
            )
        });
        self.set_table("cuts", &rules.collect::<String>())
    }

    /// Drops this share of the packets between nodes.
    pub fn lose(&self, percent: u32) -> Result<()> {
        let between_nodes = format!("iifname != \"p{CLIENT_HOST}\" oifname != \"p{CLIENT_HOST}\"");
        self.set_table(
            "loss",
            &format!(
                "{between_nodes} numgen random mod 100 < {percent} counter drop
"
            ),
        )
    }

    /// Ends [`Self::cut`], and returns how many packets it has dropped.
    pub fn end_cut(&self) -> Result<u64> {
        self.empty_table("cuts")
    }

    /// Ends [`Self::lose`], and returns how many packets it has dropped.
    pub fn end_loss(&self) -> Result<u64> {
        self.empty_table("loss")
    }

    fn empty_table(&self, name: &str) -> Result<u64> {
        let [program, namespace] = enter(&self.switch());
        let rules = tool(&program, &[&namespace, "nft", "list", "table", "bridge", name])?;
        self.set_table(name, "")?;
        Ok(rules
            .split("counter packets ")
            .filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok())
            .sum())
    }

    /// Adds the namespace of a node that joins later.
    pub fn add_node(&self, id: u32) -> Result<()> {
        require(id < CLIENT_HOST.into(), || format!("the network has no address for node {id}"))?;
        self.nodes.fetch_max(id, Ordering::Relaxed);
        self.plug(&self.namespace(id), id as u8)
    }

    /// Cuts a node off from all other nodes, in both directions; clients still reach it.
    pub fn isolate(&self, id: u32) -> Result<()> {
        let others = (1..=self.nodes.load(Ordering::Relaxed)).filter(|other| *other != id);
        self.cut(&others.flat_map(|other| [(id, other), (other, id)]).collect::<Vec<_>>())
    }

    /// Removes all partitions and all loss.
    pub fn heal(&self) -> Result<()> {
        self.nft("flush ruleset\n")
    }

    /// Returns whether a TCP connection attempt from node `from` gets a reply from `to`, to verify a partition.
    pub fn reaches(&self, from: u32, to: u32) -> Result<bool> {
        let status = Command::new("ip")
            .args(["netns", "exec", &self.namespace(from)])
            .args(["bash", "-c", &format!("exec 3<>/dev/tcp/{}/1", self.ip(to))])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let limited = wait_output(status)?;
        // Nothing listens on port 1: a refusal means that the other end answered.
        Ok(limited.contains("refused"))
    }

    /// Runs `work` on a thread inside the clients' namespace; threads and children that it starts
    /// live there too.
    pub fn as_client<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        self.inside(&self.clients(), work)
    }

    /// Like [`Self::as_client`], in the namespace of a node.
    pub fn as_node<T: Send>(&self, id: u32, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        self.inside(&self.namespace(id), work)
    }

    fn inside<T: Send>(
        &self,
        namespace: &str,
        work: impl FnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        let path = format!("/run/netns/{namespace}");
        let namespace = File::open(&path)
            .map_err(|error| Failure::harness(format!("cannot open {path}: {error}")))?;
        let inside = move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            work()
        };
        thread::scope(|scope| scope.spawn(inside).join())
            .unwrap_or_else(|_| Err(Failure::harness("the scenario's thread panicked")))
    }

    fn plug(&self, namespace: &str, host: u8) -> Result<()> {
        let switch = self.switch();
        ip(&format!("netns add {namespace}"))?;
        ip(&format!("link add eth0 netns {namespace} type veth peer name p{host} netns {switch}"))?;
        ip(&format!("-n {switch} link set p{host} master br0 up"))?;
        ip(&format!("-n {namespace} addr add {}/24 dev eth0", address(host)))?;
        ip(&format!("-n {namespace} link set eth0 up"))?;
        ip(&format!("-n {namespace} link set lo up"))
    }

    /// Replaces the rules of one table. Only an existing table can be deleted.
    fn set_table(&self, name: &str, rules: &str) -> Result<()> {
        let chain = format!(
            "chain forward {{\ntype filter hook forward priority 0; policy accept;\n{rules}}}"
        );
        self.nft(&format!("add table bridge {name}\ndelete table bridge {name}\ntable bridge {name} {{\n{chain}\n}}\n"))
    }

    fn nft(&self, rules: &str) -> Result<()> {
        let [program, namespace] = enter(&self.switch());
        let mut child = Command::new(program)
            .args([&namespace, "nft", "-f", "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(rules.as_bytes())?;
        }
        let out = child.wait_with_output()?;
        if out.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&out.stderr);
        Err(Failure::harness(format!("nft refused these rules: {said}\n{rules}")))
    }

    fn switch(&self) -> String {
        format!("{}sw", self.stem)
    }

    fn clients(&self) -> String {
        format!("{}cl", self.stem)
    }

    fn namespace(&self, id: u32) -> String {
        format!("{}n{id}", self.stem)
    }
}

impl Drop for NamespaceNetwork {
    fn drop(&mut self) {
        let names = (1..=self.nodes.load(Ordering::Relaxed)).map(|id| self.namespace(id));
        for name in names.chain([self.clients(), self.switch()]) {
            // Ignore errors: the namespace may never have been created.
            let _ = ip(&format!("netns delete {name}"));
        }
    }
}

/// Unlike `ip netns exec`, this copies no mounts, which would keep an unmounted disk in use.
fn enter(namespace: &str) -> [String; 2] {
    ["nsenter".to_owned(), format!("--net=/run/netns/{namespace}")]
}

fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 231, 0, host)
}

fn ip(words: &str) -> Result<()> {
    tool("ip", &words.split(' ').collect::<Vec<_>>()).map(|_| ())
}

/// Waits up to one second for a connection attempt and returns its stderr, which is empty if packets were lost.
fn wait_output(mut child: std::process::Child) -> Result<String> {
    let ended = crate::wait::wait_until(std::time::Duration::from_secs(1), "an answer", || {
        match child.try_wait() {
            Ok(Some(_)) => Ok(()),
            _ => Err(String::new()),
        }
    });
    if ended.is_err() {
        let _ = child.kill();
    }
    let out = child.wait_with_output()?;
    Ok(String::from_utf8_lossy(&out.stderr).to_lowercase())
}
