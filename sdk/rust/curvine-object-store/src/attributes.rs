// SPDX-License-Identifier: Apache-2.0
//! The attributes of an object are extended attributes of its file.
use curvine::File;
use object_store::path::Path;
use object_store::{Attribute, Attributes, Error, Result};

use crate::{STORE, translate};

const PREFIX: &str = "user.object.";
const METADATA: &str = "meta.";
const NAMES: [(Attribute, &str); 5] = [
    (Attribute::CacheControl, "cache-control"),
    (Attribute::ContentDisposition, "content-disposition"),
    (Attribute::ContentEncoding, "content-encoding"),
    (Attribute::ContentLanguage, "content-language"),
    (Attribute::ContentType, "content-type"),
];

pub(crate) fn name_of(attribute: &Attribute) -> Result<String> {
    match attribute {
        Attribute::Metadata(key) => Ok(format!("{PREFIX}{METADATA}{key}")),
        _ if let Some((_, name)) = NAMES.iter().find(|(known, _)| known == attribute) => Ok(format!("{PREFIX}{name}")),
        _ => Err(Error::NotImplemented { operation: format!("the attribute {attribute:?}"), implementer: STORE.into() }),
    }
}

fn attribute_of(name: &str) -> Option<Attribute> {
    let name = name.strip_prefix(PREFIX)?;
    match name.strip_prefix(METADATA) {
        Some(key) => Some(Attribute::Metadata(key.to_string().into())),
        None => NAMES.into_iter().find(|(_, known)| *known == name).map(|(attribute, _)| attribute),
    }
}

pub(crate) async fn read(file: &File, location: &Path) -> Result<Attributes> {
    if !file.metadata().has_xattrs() {
        return Ok(Attributes::new());
    }
    let all = file.xattrs().await.map_err(|error| translate(location, error))?;
    Ok(all
        .into_iter()
        .filter_map(|(name, value)| Some((attribute_of(name.to_str()?)?, String::from_utf8(value).ok()?)))
        .collect())
}
