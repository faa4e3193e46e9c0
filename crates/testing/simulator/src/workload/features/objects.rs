//! Takes objects through their life with the calls of the KMIP front end, and with an operator's.

use conclave_crypto::algorithm::plain_aes::{BLOCK_LEN, CipherInput, Mode};
use conclave_crypto::{KeyMaterial, SecretBytes};
use conclave_formats::Algorithm;
use conclave_proto::v1;
use conclave_proto::v1::update_object_request::Change;

use super::driver::{Driver, FeatureClient};
use super::observer::{Observer, outcome_of};
use crate::cluster::Reply;
use crate::feature_history::ObjectCall::{Decrypt, Encrypt, Export, Locate, Rotate};
use crate::feature_history::ObjectChange::{
    CancelDeletion, Create, Destroy, Rename, SetActive, SetEnabled,
};
use crate::feature_history::{NO_MATCH, OK, ObjectCall, ObjectChange};
use crate::workload::api_client::SimApiClient;

const PLAINTEXT: [u8; BLOCK_LEN] = *b"one cipher block";
const IV: [u8; BLOCK_LEN] = [7; BLOCK_LEN];

#[derive(Clone)]
pub(super) struct ObjectClient {
    owner: SimApiClient,
    /// All objects so far, by number.
    objects: Vec<KnownObject>,
}

#[derive(Clone)]
struct KnownObject {
    id: String,
    material: Vec<u8>,
    /// `PLAINTEXT`, as the client itself has encrypted it.
    ciphertext: Vec<u8>,
}

impl FeatureClient for ObjectClient {
    const NAME: &'static str = "objects";
    type Change = (usize, ObjectChange);
    type Probe = (usize, ObjectCall);
    type Target = (usize, ObjectCall);

    async fn round(&mut self, driver: &mut Driver<Self>) -> Option<()> {
        let number = self.objects.len();
        let object = self.create(driver).await?;
        self.objects.push(object);
        self.probe_newest(driver, &[Export, Encrypt, Locate(0)]);

        self.update(driver, Rename(1), Change::ModifyAttribute(name(number, 1))).await?;
        self.probe_newest(driver, &[Locate(0), Locate(1)]);

        self.update(driver, SetActive(true), Change::Activate(true)).await?;
        self.probe_newest(driver, &[Encrypt, Rotate]);

        self.update(driver, SetActive(false), Change::Revoke(Default::default())).await?;
        self.probe_newest(driver, &[Encrypt, Decrypt]);

        let destroys = driver.dice().chance(70);
        self.change_key(driver, if destroys { Destroy } else { SetEnabled(false) }).await?;
        self.probe_newest(driver, &[Export, Locate(1)]);
        if driver.dice().chance(40) {
            return Some(());
        }

        if destroys {
            self.change_key(driver, CancelDeletion).await?;
            self.probe_newest(driver, &[Locate(1)]);
        }
        self.change_key(driver, SetEnabled(true)).await?;
        self.probe_newest(driver, &[Export, Locate(1)]);

        self.update(driver, SetActive(true), Change::Reinstate(true)).await?;
        self.probe_newest(driver, &[Encrypt]);
        Some(())
    }

    async fn probe(&self, observer: &Observer<Self>, node: u32, target: Self::Target) -> bool {
        let (number, call) = target;
        let start = observer.begin_probe(node);
        observer.end_probe(start, target, self.send(node, number, call).await)
    }
}

impl ObjectClient {
    pub(super) fn new(owner: &SimApiClient) -> ObjectClient {
        ObjectClient { owner: owner.clone(), objects: Vec::new() }
    }

    async fn create(&self, driver: &mut Driver<Self>) -> Option<KnownObject> {
        let number = self.objects.len();
        let material = driver.dice().bytes(32);
        let create = |node, request_id| {
            let request = v1::CreateObjectRequest {
                request_id,
                source: Some(v1::create_object_request::Source::Material(material.clone())),
                attributes: vec![name(number, 0)],
                encrypts: true,
                decrypts: true,
                ..Default::default()
            };
            self.owner.create_object(node, request)
        };
        let id = driver.change((number, Create), create).await?.key_id;
        Some(KnownObject { id, ciphertext: encrypt_locally(&material), material })
    }

    /// Changes the attributes or the status of the newest object.
    async fn update(
        &self,
        driver: &mut Driver<Self>,
        what: ObjectChange,
        change: Change,
    ) -> Option<()> {
        let number = self.objects.len() - 1;
        let update = |node, request_id| {
            let key = self.objects[number].id.clone();
            let change = Some(change.clone());
            self.owner.update_object(node, v1::UpdateObjectRequest { request_id, key, change })
        };
        driver.change((number, what), update).await.map(drop)
    }

    /// Changes the state of the newest object's key.
    async fn change_key(&self, driver: &mut Driver<Self>, what: ObjectChange) -> Option<()> {
        let number = self.objects.len() - 1;
        let owner = &self.owner;
        let change = |node, request_id| async move {
            let request = v1::KeyRequest { request_id, key: self.objects[number].id.clone() };
            match what {
                SetEnabled(true) => owner.enable_key(node, request).await,
                SetEnabled(false) => owner.disable_key(node, request).await,
                CancelDeletion => owner.cancel_deletion(node, request).await,
                Destroy => {
                    let v1::KeyRequest { request_id, key } = request;
                    let request = v1::DeleteKeyRequest { request_id, key, ..Default::default() };
                    owner.delete_key(node, request).await
                }
                Create | Rename(_) | SetActive(_) => {
                    panic!("{what:?} is no change of a key's state")
                }
            }
        };
        driver.change((number, what), change).await.map(drop)
    }

    fn probe_newest(&self, driver: &mut Driver<Self>, calls: &[ObjectCall]) {
        for &call in calls {
            driver.probe(self, &[(self.objects.len() - 1, call)]);
        }
    }

    async fn send(&self, node: u32, number: usize, call: ObjectCall) -> Reply<&'static str> {
        let object = &self.objects[number];
        let key = object.id.clone();
        match call {
            Export => {
                let reply = self.owner.export_object(node, v1::ExportObjectRequest { key }).await;
                reply.map(|answer| outcome_of(answer.material == object.material))
            }
            Encrypt => {
                let reply = self.owner.encrypt_with_object(node, cipher(key, &PLAINTEXT)).await;
                reply.map(|answer| outcome_of(answer.data == object.ciphertext))
            }
            Decrypt => {
                let request = cipher(key, &object.ciphertext);
                let reply = self.owner.decrypt_with_object(node, request).await;
                reply.map(|answer| outcome_of(answer.data == PLAINTEXT))
            }
            Locate(name_number) => {
                let attributes = vec![name(number, name_number)];
                let request = v1::LocateObjectsRequest { attributes, ..Default::default() };
                let reply = self.owner.locate_objects(node, request).await;
                reply.map(|answer| match &answer.objects[..] {
                    [] => NO_MATCH,
                    [found, others @ ..] => outcome_of(found.key_id == key && others.is_empty()),
                })
            }
            Rotate => {
                // Any other imported key would accept this version.
                let material = Some(v1::import_key_request::Material::Plain(vec![0xEE; 32]));
                let request = v1::ImportKeyRequest { into: key, material, ..Default::default() };
                self.owner.import_key(node, request).await.map(|_| OK)
            }
        }
    }
}

fn name(object: usize, name_number: u32) -> v1::ObjectAttribute {
    let text = format!("feature-object-{object}-{name_number}");
    let value = Some(v1::object_attribute::Value::Text(text));
    v1::ObjectAttribute { name: "Name".to_owned(), value, ..Default::default() }
}

fn cipher(key: String, data: &[u8]) -> v1::ObjectCipherRequest {
    let mode = v1::CipherMode::Cbc.into();
    v1::ObjectCipherRequest {
        key,
        mode,
        data: data.to_vec(),
        iv: IV.to_vec(),
        ..Default::default()
    }
}

fn encrypt_locally(material: &[u8]) -> Vec<u8> {
    let key = KeyMaterial::from_secret(Algorithm::Secret, SecretBytes::copy_from(material));
    let data = PLAINTEXT.to_vec().into();
    let input = CipherInput { mode: Mode::Cbc, iv: IV.to_vec(), associated_data: Vec::new(), data };
    input.encrypt(&key.expect("a short secret")).expect("an AES key").to_vec()
}
