//! A mutating webhook for pods, built with the crate `kube`: rust-webhook CERTIFICATE KEY PORT.
//! It labels each pod with its user, and refuses images without a tag.
use axum::{Json, Router, routing::post};
use axum_server::tls_rustls::RustlsConfig;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::core::DynamicObject;
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use serde_json::json;

fn decide(request: &AdmissionRequest<Pod>) -> AdmissionResponse {
    let response = AdmissionResponse::from(request);
    let Some(pod) = &request.object else {
        return response;
    };
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    if containers.any(|c| !c.image.as_ref().is_some_and(|image| image.contains(':'))) {
        return response.deny("an image has no tag");
    }
    let mut labelled = pod.clone();
    let user = request.user_info.username.clone().unwrap_or_default();
    labelled.labels_mut().insert("example.com/by".into(), user);
    let patch = json_patch::diff(&json!(pod), &json!(labelled));
    response.with_patch(patch).unwrap()
}

async fn mutate(Json(review): Json<AdmissionReview<Pod>>) -> Json<AdmissionReview<DynamicObject>> {
    Json(decide(&review.try_into().unwrap()).into_review())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> std::io::Result<()> {
    let words: Vec<String> = std::env::args().collect();
    let tls = RustlsConfig::from_pem_file(&words[1], &words[2]).await?;
    let address = std::net::SocketAddr::from(([127, 0, 0, 1], words[3].parse().unwrap()));
    let routes = Router::new().route("/mutate", post(mutate));
    axum_server::bind_rustls(address, tls)
        .serve(routes.into_make_service())
        .await
}
