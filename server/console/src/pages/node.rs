//! One node: its value, its numbers and its ACL.

use super::widgets::{notice, slot, time};
use super::{Context, Outcome};
use crate::address::{Address, Page, Part};
use crate::value::{Format, SHOWN_BYTES_MAX, visible};
use maud::{Html, html};
use zk_admin_api::history::Node;
use zk_client::RequestError;
use zk_commands::gzip::unpack;
use zk_commands::process::{Exit, Failure};
use zk_commands::text::{explain, format_bytes, printable};
use zk_commands::undo::{data, kind_name, name_client};
use zk_protocol::client::describe::acl_texts;
use zk_protocol::client::{Acl, ErrorCode};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::moment::Position;
use zk_protocol::paths;

/// The path of the address, if it is valid.
pub(super) fn valid_path(address: &Address) -> Result<&str, Failure> {
    let path = address.path();
    let invalid = |error| Failure::new(Exit::Usage, format!("\"{path}\" is no path: {error}"));
    paths::validate(path).map(|()| path).map_err(invalid)
}

pub(super) fn refused(error: RequestError) -> Failure {
    Failure::new(error.code.into(), explain(&error))
}

/// The node as it is now. A client may be allowed to read only its data, or only its ACL.
pub(super) async fn present(context: &Context<'_>) -> Outcome {
    let (address, path) = (context.address, valid_path(context.address)?);
    let session = context.ensemble.session().await?;
    let (stat, content, acl) =
        tokio::join!(session.stat(path), session.data(path), session.acl(path));
    let stat = match content.as_ref().map(|(_, stat)| *stat).or(stat) {
        Err(error) if error.code == ErrorCode::NO_NODE => {
            return Ok(html! { section.card { p.empty {
                "This node does not exist. " a href=(address.about(Page::History, path)) { "See whether it was deleted" } "."
            } } });
        }
        stat => stat.map_err(refused)?,
    };

    Ok(html! {
        @match content {
            Ok((bytes, _)) => (value(address, &bytes.unwrap_or_default())),
            Err(error) => (notice("info", &format!("The value of {}", explain(&error)))),
        }
        section.card { h2 { "Details" } dl {
            @if stat.ephemeral_owner.0 != 0 {
                dt { "Ephemeral, of" }
                dd { "session " code { (stat.ephemeral_owner) } (slot(address, Part::Owner, None)) }
            }
            dt { "Changed" } dd { (time(stat.mtime)) " " code.muted { (stat.mzxid) } }
            dt { "Created" } dd { (time(stat.ctime)) " " code.muted { (stat.czxid) } }
            dt { "Version" } dd { (stat.version) }
            dt { "ACL" }
            dd { @match acl { Ok((acl, _)) => (entries(&acl)), Err(error) => span.muted { (explain(&error)) } } }
        } }
    })
}

/// The client that has created an ephemeral node.
pub(super) async fn owner(context: &Context<'_>) -> Outcome {
    let session = context.ensemble.session().await?;
    let stat = session.stat(valid_path(context.address)?).await.map_err(refused)?;
    let at = Position { zxid: stat.czxid, time: stat.ctime };
    let name = name_client(context.target.clone(), stat.ephemeral_owner, at).await?;
    Ok(match name {
        None => html! { span.muted { "No member that has answered has a record of this client." } },
        Some(name) => html! { strong { (name) } },
    })
}

/// The node as it was.
pub(super) fn past(address: &Address, node: &Node) -> Html {
    html! {
        (value(address, data(node)))
        section.card { h2 { "Details" } dl {
            dt { "Kind" }
            dd { (kind_name(node)) @if let EphemeralKind::Session(owner) = node.kind { ", of session " code { (owner) } } }
            dt { "Created by" } dd { "transaction " code { (node.czxid) } }
            dt { "Version" } dd { (node.version) }
            dt { "ACL" } dd { (entries(&node.acl)) }
        } }
    }
}

fn entries(acl: &[Acl]) -> Html {
    html! { @for entry in acl_texts(acl) { div { code { (printable(&entry)) } } } }
}

/// The data in the address's format, or else in the first one that suits it.
fn value(address: &Address, stored: &[u8]) -> Html {
    if stored.is_empty() {
        return html! { section.card { h2 { "Value" } p.muted { "This node has no data." } } };
    }
    let (content, packing) = unpack(stored);
    let texts =
        Format::ALL.into_iter().filter_map(|format| Some((format, format.apply(&content)?)));
    let texts = Vec::from_iter(texts);
    let chosen = texts.iter().find(|(format, _)| address.format == Some(*format)).or(texts.first());
    let Some((chosen, text)) = chosen else { return html! {} };
    let end =
        if *chosen == Format::Hex { text.len() } else { text.floor_char_boundary(SHOWN_BYTES_MAX) };
    let is_cut = end < text.len() || (*chosen == Format::Hex && content.len() > SHOWN_BYTES_MAX);

    html! { section.card {
        h2 {
            "Value"
            span.muted { (format_bytes(stored.len() as u64)) @if let Some(remark) = packing.remark() { " stored, " (remark) } }
            nav.switch aria-label="Format" { @for (format, _) in &texts {
                @let link = Address { format: Some(*format), ..address.clone() };
                a href=(link) aria-current=[(format == chosen).then_some("true")] { (format.name()) }
            } }
        }
        pre.value tabindex="0" { code { (Vec::from_iter(text[..end].lines().map(visible)).join("\n")) } }
        @if is_cut { p.muted { "Only the first " (format_bytes(SHOWN_BYTES_MAX as u64)) " are shown." } }
    } }
}
