//! Generates the client and the server of tonic.

fn main() {
    #[cfg(feature = "calls")]
    {
        use tonic_build::manual::{Builder, Method, Service};

        let method = Method::builder()
            .name("mirror")
            .route_name("Mirror")
            .input_type("super::Message")
            .output_type("super::Message")
            .codec_path("tonic_prost::ProstCodec")
            .build();
        Builder::new().compile(&[Service::builder().name("Jobs").package("race").method(method).build()]);
    }
}
