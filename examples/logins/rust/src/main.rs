//! Logs in with a user's Secret, takes a lock, and holds it until the node /done exists.
//!
//! `login SECRET_DIRECTORY certificate|password`

use std::error::Error;
use std::path::Path;
use zookeeper_client::{Acls, Client, CreateMode, EventType, LockPrefix, SaslOptions, TlsOptions};

async fn connect(secret: &Path, by_password: bool) -> Result<Client, Box<dyn Error>> {
    let read = |name| std::fs::read_to_string(secret.join(name));
    let tls = TlsOptions::new().with_pem_ca(&read("ca.crt")?)?;
    let connector = if by_password {
        let login = SaslOptions::digest_md5(read("username")?, read("password")?);
        Client::connector().with_tls(tls).with_sasl(login)
    } else {
        Client::connector().with_tls(tls.with_pem_identity(&read("tls.crt")?, &read("tls.key")?)?)
    };
    Ok(connector.secure_connect(&read("secureConnectString")?).await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let client = connect(Path::new(&arguments[1]), arguments[2] == "password").await?;
    client.mkdir("/locks/stock", &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
    let prefix = LockPrefix::new_curator("/locks/stock", "lock-")?;
    let lock = client.lock(prefix, b"", Acls::anyone_all()).await?;
    let (done, watcher) = client.check_and_watch_stat("/done").await?;
    println!("has the lock");
    if done.is_none() && watcher.changed().await.event_type == EventType::Session {
        return Err("the session has ended".into());
    }
    Ok(client.delete(lock.lock_path(), None).await?)
}
