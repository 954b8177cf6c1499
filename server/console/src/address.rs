//! What a page shows. All of it is in the URL, so that each view can be bookmarked.

use crate::value::Format;
use hyper::Uri;
use serde::{Deserialize, Serialize};
use std::fmt;
use zk_admin_api::usage::Window;
use zk_protocol::paths::parent;

/// A page has hundreds of links, and a name can have a megabyte.
const PATH_BYTES_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Page {
    /// Without Kubernetes, this shows the only ensemble.
    #[default]
    Fleet,
    Ensemble,
    Tree,
    History,
    Plan,
    Clients,
}

impl Page {
    const ALL: [Page; 6] =
        [Page::Fleet, Page::Ensemble, Page::Tree, Page::History, Page::Plan, Page::Clients];

    pub(crate) fn path(self) -> &'static str {
        match self {
            Page::Fleet => "/",
            Page::Ensemble => "/ensemble",
            Page::Tree => "/tree",
            Page::History => "/history",
            Page::Plan => "/plan",
            Page::Clients => "/clients",
        }
    }
}

/// A piece of a page that is loaded on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Part {
    Fleet,
    Status,
    Members,
    Findings,
    Node,
    Owner,
    Children,
    Sizes,
    Past,
    Changes,
    Plan,
    Load,
    Tenants,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Address {
    #[serde(skip)]
    pub(crate) page: Page,
    /// On Kubernetes, `namespace/name`.
    pub(crate) ensemble: Option<String>,
    pub(crate) path: Option<String>,
    /// The moment of the tree. Without it, the present.
    pub(crate) at: Option<String>,
    pub(crate) search: Option<String>,
    /// The number of children before the first listed one.
    pub(crate) skip: Option<usize>,
    pub(crate) format: Option<Format>,
    pub(crate) since: Option<String>,
    pub(crate) until: Option<String>,
    /// Whether the history leaves out the nodes below the path.
    pub(crate) alone: Option<bool>,
    /// The options of `restore`, separated by spaces.
    pub(crate) restore: Option<String>,
    pub(crate) window: Option<Window>,
    pub(crate) sort: Option<String>,
    /// Without it, the page's frame.
    pub(crate) part: Option<Part>,
}

impl Address {
    /// `None` for an unknown page or an invalid field.
    pub(crate) fn parse(uri: &Uri) -> Option<Self> {
        let page = Page::ALL.into_iter().find(|page| page.path() == uri.path())?;
        // A form sends its empty fields too.
        let fields =
            uri.query().unwrap_or_default().split('&').filter(|field| !field.ends_with('='));
        let address = serde_urlencoded::from_str(&Vec::from_iter(fields).join("&")).ok()?;
        Some(Address { page, ..address })
    }

    /// The node. A person may type it with a slash at its end.
    pub(crate) fn path(&self) -> &str {
        let path = self.path.as_deref().unwrap_or_default().trim_end_matches('/');
        if path.is_empty() { "/" } else { path }
    }

    /// The first view of another page, for the same ensemble.
    pub(crate) fn to(&self, page: Page) -> Self {
        Address { page, ensemble: self.ensemble.clone(), ..Address::default() }
    }

    /// A page about the node `path` of the same ensemble, or about its nearest ancestor that fits into a URL.
    pub(crate) fn about(&self, page: Page, mut path: &str) -> Self {
        if path.len() > PATH_BYTES_MAX {
            path = parent(&path[..path.floor_char_boundary(PATH_BYTES_MAX)]);
        }
        Address { path: Some(path.to_owned()), ..self.to(page) }
    }

    /// The node `path` in the tree of a moment.
    pub(crate) fn tree_at(&self, path: &str, at: impl ToString) -> Self {
        Address { at: Some(at.to_string()), ..self.about(Page::Tree, path) }
    }
}

/// The path and the query of its URL.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let query = serde_urlencoded::to_string(self).map_err(|_| fmt::Error)?;
        // A query may have slashes, and paths are easier to read with them.
        let (mark, query) = (if query.is_empty() { "" } else { "?" }, query.replace("%2F", "/"));
        write!(f, "{}{mark}{query}", self.page.path())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_returns_from_its_link() {
        for path in ["/a b+c", "/x=", "/&part=node#top", "/%2F", "/\"'<ä>"] {
            let address = Address::default().about(Page::Tree, path);
            assert_eq!(Address::parse(&address.to_string().parse().unwrap()), Some(address));
        }
    }
}
