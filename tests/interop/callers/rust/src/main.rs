//! Makes calls with the crate etcd-client. bench/faults/callers.py describes the input and output.
use etcd_client::{Certificate, Client, ConnectOptions, TlsOptions, WatchOptions};
use std::{error::Error, time::Duration};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

async fn watch(mut client: Client, prefix: &str) -> Outcome {
    let options = WatchOptions::new().with_prefix().with_start_revision(1);
    let mut stream = client.watch(prefix, Some(options)).await?;
    while let Some(reply) = stream.message().await? {
        if reply.canceled() {
            return Err(format!("canceled: {}", reply.cancel_reason()).into());
        }
        let mut pairs = reply.events().iter().filter_map(|event| event.kv());
        if pairs.any(|pair| pair.key().ends_with(b"/last")) {
            return Ok(());
        }
    }
    Err("the stream ended".into())
}

async fn call(mut client: Client, verb: &str, key: &str) -> Outcome {
    match verb {
        "put" => drop(client.put(key, "v", None).await?),
        "get" => drop(client.get(key, None).await?),
        _ => watch(client, key).await?,
    }
    Ok(())
}

async fn answer(client: Client, line: String) {
    let [id, verb, key, seconds] = line.split(' ').collect::<Vec<_>>()[..] else {
        panic!("not a call: {line}");
    };
    let deadline = Duration::from_secs(seconds.parse().expect("whole seconds"));
    match tokio::time::timeout(deadline, call(client, verb, key)).await {
        Ok(Ok(())) => println!("{id}"),
        Ok(Err(error)) => println!("{id} {:?}", error.to_string()),
        Err(elapsed) => println!("{id} {elapsed}"),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let mut options = ConnectOptions::new();
    if let Ok(path) = std::env::var("ETCDCTL_CACERT") {
        let authority = Certificate::from_pem(std::fs::read(path)?);
        options = options.with_tls(TlsOptions::new().ca_certificate(authority));
    }
    let endpoints: Vec<_> = std::env::args().skip(1).collect();
    let client = Client::connect(endpoints, Some(options)).await?;
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        tokio::spawn(answer(client.clone(), line));
    }
    Ok(())
}
