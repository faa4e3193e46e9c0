//! A client of the Kubernetes KMS v2 plugin, with one plugin for each node.

use std::path::PathBuf;
use std::time::Duration;

use conclave_harness::process::Process;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result};
use tonic::transport::Endpoint;

use super::{ProtectedSecret, SECRET};

const KEY: &str = "kubernetes";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The messages of Encrypt and Decrypt, which all have this layout.
#[derive(Clone, prost::Message)]
struct Message {
    /// The plaintext or the ciphertext.
    #[prost(bytes, tag = "1")]
    data: Vec<u8>,
    /// The UID of a request, or the key ID in the response of Encrypt.
    #[prost(string, tag = "2")]
    id: String,
    /// The key ID in the request of Decrypt.
    #[prost(string, tag = "3")]
    key_id: String,
}

struct Plugin {
    socket: PathBuf,
    _process: Process,
}

pub(super) fn encrypt(cluster: &Cluster) -> Result<ProtectedSecret> {
    cluster.cli().ok(&["key", "create", KEY])?;
    let plugins = cluster.ids().into_iter().map(|node| Plugin::start(cluster, node));
    let plugins = plugins.collect::<Result<Vec<_>>>()?;

    let encrypted =
        plugins[0].call("Encrypt", Message { data: SECRET.to_vec(), ..Message::default() })?;
    let request = Message { data: encrypted.data, key_id: encrypted.id, ..Message::default() };

    Ok(ProtectedSecret {
        protocol: "KMS v2",
        key: KEY.to_owned(),
        refusal: "Disabled",
        read: Box::new(move |_, node| {
            Ok(plugins[node as usize - 1].call("Decrypt", request.clone())?.data)
        }),
    })
}

impl Plugin {
    fn start(cluster: &Cluster, node: u32) -> Result<Plugin> {
        let socket = cluster.dir().join(format!("plugin-{node}.sock"));
        let log = socket.with_extension("log");

        let mut command = cluster.binary().command(&[]);
        command.args(["kms-plugin", "--key", KEY, "--addr", cluster.address(node)]);
        command.arg("--socket").arg(&socket);
        command.arg("--ca-cert").arg(cluster.pki().cert("ca"));
        command.arg("--token-file").arg(cluster.token_file());
        let process = Process::spawn("kms-plugin", command, &log, &log)?;

        cluster.wait(TIMEOUT, "the plugin's socket", || {
            std::os::unix::net::UnixStream::connect(&socket).map_err(|_| process.tail())
        })?;
        Ok(Plugin { socket, _process: process })
    }

    fn call(&self, method: &str, message: Message) -> Result<Message> {
        let endpoint = Endpoint::from_shared(format!("unix://{}", self.socket.display())).unwrap();
        let path = format!("/v2.KeyManagementService/{method}").parse().unwrap();
        let mut request = tonic::Request::new(message);
        request.set_timeout(TIMEOUT);

        block_on(async {
            let mut client = tonic::client::Grpc::new(endpoint.connect().await.unwrap());
            client.ready().await.unwrap();

            let response = client.unary(request, path, tonic_prost::ProstCodec::default()).await;
            response
                .map(tonic::Response::into_inner)
                .map_err(|status| Failure::violation(status.to_string()))
        })
    }
}
