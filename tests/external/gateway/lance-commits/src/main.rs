// SPDX-License-Identifier: Apache-2.0
//! Lance's commit protocol on our object store, for tables.py. The crate lance would also build DataFusion, so this uses lance-table.
//! Reads lines "add LOCAL-TABLE" and "fetch DIRECTORY", and answers "ok" or the error.
use std::sync::Arc;
use std::{fs, io};

use curvine_object_store::object_store::path::Path;
use curvine_object_store::{CurvineStore, curvine::Client};
use futures_util::TryStreamExt;
use lance_io::object_store::ObjectStore;
use lance_table::format::pb::transaction::{Append, Operation};
use lance_table::format::{Manifest, Transaction, pb};
use lance_table::io::commit::{CommitHandler, ConditionalPutCommitHandler, ManifestNamingScheme, write_manifest_file_to_path};
use lance_table::io::manifest::read_manifest;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const TABLE: &str = "table";

async fn latest(store: &ObjectStore, table: &Path) -> Result<(Manifest, ManifestNamingScheme)> {
    let location = ConditionalPutCommitHandler.resolve_latest_location(table, store).await?;
    Ok((read_manifest(store, &location.path, location.size).await?, location.naming_scheme))
}

/// Appends the only fragment of a local table. A rival reads the transaction to find out whether it may retry.
async fn add(store: &ObjectStore, local: &str) -> Result<()> {
    let mut fragment = latest(&ObjectStore::local(), &Path::from_filesystem_path(local)?).await?.0.fragments[0].clone();
    let file = &fragment.files[0].path;
    store.put(&format!("{TABLE}/data/{file}").into(), &fs::read(format!("{local}/data/{file}"))?).await?;

    let table = TABLE.into();
    let (previous, naming) = latest(store, &table).await?;
    let operation = Some(Operation::Append(Append { fragments: vec![(&fragment).into()] }));
    let inner = pb::Transaction { read_version: previous.version, uuid: local.into(), operation, ..Default::default() };
    fragment.id = previous.max_fragment_id().map_or(0, |id| id + 1);
    let fragments = previous.fragments.iter().cloned().chain([fragment]).collect();
    let mut next = Manifest::new_from_previous(&previous, previous.schema.clone(), Arc::new(fragments));
    next.update_max_fragment_id();
    ConditionalPutCommitHandler
        .commit(&mut next, None, &table, store, write_manifest_file_to_path, naming, Some(Transaction { inner }))
        .await
        .map_err(|error| format!("{error:?}"))?;
    Ok(())
}

async fn fetch(store: &ObjectStore, directory: &str) -> Result<()> {
    let mut objects = store.list(Some(TABLE.into()));
    while let Some(object) = objects.try_next().await? {
        let path = std::path::Path::new(directory).join(object.location.as_ref());
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(path, store.read_one_all(&object.location).await?)?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let ours = Arc::new(CurvineStore::new(Client::connect().await?, "/data")?);
    let store = ObjectStore::new(ours, "cv://data".parse()?, None, None, false, true, 8, 3, None);
    for line in io::stdin().lines() {
        let result = match line?.split_once(' ') {
            Some(("add", local)) => add(&store, local).await,
            Some(("fetch", directory)) => fetch(&store, directory).await,
            _ => Err("expected add or fetch".into()),
        };
        println!("{}", result.map_or_else(|error| error.to_string().replace('\n', " "), |()| "ok".into()));
    }
    Ok(())
}
