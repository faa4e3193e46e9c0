//! The public RPCs as an enum, with their messages as JSON. One untyped path sends every call, which keeps the
//! generators short and quick to compile.

use std::sync::LazyLock;

use conclave_proto::rpc::{self, Effect, Rpc};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, SerializeOptions};
use serde_json::Value;
use tonic::codegen::Bytes;

/// The definitions of the public API.
pub(super) static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(conclave_proto::PUBLIC_DESCRIPTORS).expect("protogen has written them")
});

macro_rules! declare_calls {
    (; $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*) => {
        /// An RPC of the public API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Call {
            $($rpc,)*
            WatchKeys,
        }

        impl Call {
            pub(super) const ALL: &[Call] = &[$(Call::$rpc,)* Call::WatchKeys];

            /// Returns the HTTP path.
            pub(super) fn path(self) -> &'static str {
                match self {
                    $(Call::$rpc => rpc::$rpc::PATH,)*
                    Call::WatchKeys => rpc::WATCH_KEYS_PATH,
                }
            }

            /// Whether the call is a change that has a request ID.
            pub(super) fn is_change(self) -> bool {
                let effect = match self {
                    $(Call::$rpc => rpc::$rpc::EFFECT,)*
                    Call::WatchKeys => Effect::None,
                };
                effect == Effect::Change
            }
        }
    };
}

conclave_proto::public_calls! { declare_calls }

impl Call {
    /// Encodes a request. Panics if `request` has a field that the message lacks, or one of the wrong type.
    pub(super) fn encode(self, request: &Value) -> Bytes {
        match DynamicMessage::deserialize(self.descriptor().input(), request) {
            Ok(message) => message.encode_to_vec().into(),
            Err(error) => panic!("a generator has built an invalid request for {self:?}: {error}"),
        }
    }

    /// Decodes a response, including the fields that have their default value.
    pub(super) fn decode(self, response: Bytes) -> Value {
        let message = DynamicMessage::decode(self.descriptor().output(), response);
        let message = message.expect("the node has encoded this message");

        let options =
            SerializeOptions::new().skip_default_fields(false).stringify_64_bit_integers(false);
        let json = message.serialize_with_options(serde_json::value::Serializer, &options);
        json.unwrap_or_else(|error| panic!("the response to {self:?} has no JSON form: {error}"))
    }

    fn descriptor(self) -> MethodDescriptor {
        let (service, name) = self.path()[1..].split_once('/').expect("a path has two segments");
        let service = DESCRIPTORS.get_service_by_name(service).expect("a public service");
        service.methods().find(|method| method.name() == name).expect("a public method")
    }
}
