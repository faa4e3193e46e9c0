//! Queries a test cluster's status, health endpoints, leader and state digests.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use super::Cluster;
use super::network::LOCAL_PORT;
use crate::failure::{Failure, Result, ensure};
use crate::status::Status;

/// Time allowed for electing a new leader: a few election timeouts on a busy machine.
const LEADER_WITHIN: Duration = Duration::from_secs(30);
/// Time allowed for a node to respond to an HTTP probe.
const ANSWERS_WITHIN: Duration = Duration::from_secs(60);
/// Time allowed for a lagging node to catch up with the others.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(60);

impl Cluster {
    /// Returns the cluster status as reported by node `id`.
    pub fn status(&self, id: u32) -> Result<Status> {
        let out = self.cli_at(id).run(&["status", "-o", "json"])?;
        // Without a quorum the command exits with code 3 but still prints the status.
        let out = if out.code == 3 { out } else { out.done()? };
        Status::parse(out.json()?)
    }

    /// Sends an HTTP GET for `path` to a node's health port, and returns the status code and body.
    pub fn probe(&self, id: u32, path: &str) -> Result<(u16, String)> {
        let mut stream = TcpStream::connect((self.network.local_ip(id), LOCAL_PORT))?;
        stream.set_read_timeout(Some(ANSWERS_WITHIN))?;
        let request =
            format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let code = answer.split(' ').nth(1).and_then(|code| code.parse().ok());
        match (code, answer.split_once("\r\n\r\n")) {
            (Some(code), Some((_, body))) => Ok((code, body.to_owned())),
            _ => Err(Failure::violation(format!("{path}: not an answer: {answer:?}"))),
        }
    }

    /// Waits until these nodes agree on a leader among themselves, and returns its id.
    pub fn wait_leader(&self, ids: &[u32]) -> Result<u32> {
        self.wait_leader_among(ids, ids)
    }

    /// Waits until all `witnesses` report the same term and the same leader from `candidates`; returns its id.
    pub fn wait_leader_among(&self, witnesses: &[u32], candidates: &[u32]) -> Result<u32> {
        let what = format!("a leader among {candidates:?}, named by {witnesses:?}");
        self.wait(LEADER_WITHIN, &what, || {
            let mut named = BTreeMap::new();
            for id in witnesses {
                let status = self.status(*id).map_err(|failure| failure.to_string())?;
                named.insert(*id, (status.cluster.term, status.cluster.leader));
            }
            let mut leaders = named.values();
            match leaders.next() {
                Some((term, Some(leader)))
                    if candidates.contains(leader)
                        && leaders.all(|other| *other == (*term, Some(*leader))) =>
                {
                    Ok(*leader)
                }
                _ => Err(format!("{named:?}")),
            }
        })
    }

    /// Waits until these nodes reach the highest index that any of them has applied, and checks that their state
    /// digests match at that index. Returns the index and the digest.
    pub fn digests_agree(&self, ids: &[u32]) -> Result<(u64, String)> {
        let (index, digests) = self.wait_digests(ids)?;
        let (_, first) = digests.iter().next().expect("ids is not empty");
        ensure(digests.values().all(|digest| digest == first), || {
            format!("state digests differ at index {index}: {digests:?}")
        })?;
        Ok((index, first.clone()))
    }

    /// Waits until these nodes report their state digests at the highest index that any of them has applied. Returns
    /// that index and the digests.
    pub fn wait_digests(&self, ids: &[u32]) -> Result<(u64, BTreeMap<u32, String>)> {
        let asked = *ids.first().ok_or_else(|| Failure::harness("no nodes to compare"))?;
        let mut target = None;
        self.wait(CATCHES_UP_WITHIN, &format!("digests of {ids:?}"), || {
            let mut attempt = || {
                let status = self.status(asked)?;
                let applied = || ids.iter().filter_map(|id| status.node(*id).ok()?.applied_index);
                // A node that catches up by a snapshot skips the target, and never has a digest there.
                target.take_if(|target| applied().all(|index| index >= *target));
                target = target.or(applied().max());
                let index = target.ok_or_else(|| Failure::violation("no node has an index"))?;
                Ok((index, self.digests_at(asked, ids, index)?))
            };
            attempt().map_err(|failure: Failure| failure.to_string())
        })
    }

    fn digests_at(&self, asked: u32, ids: &[u32], index: u64) -> Result<BTreeMap<u32, String>> {
        let value = self.cli_at(asked).json(&["status", "--at-index", &index.to_string()])?;
        let status = Status::parse(value)?;
        let digest_of = |id: &u32| {
            let node = status.node(*id)?;
            let digest = node.state_digest.clone().filter(|digest| !digest.is_empty());
            let missing = || Failure::violation(format!("node {id} has none at {index}: {node:?}"));
            Ok((*id, digest.ok_or_else(missing)?))
        };
        ids.iter().map(digest_of).collect()
    }
}
