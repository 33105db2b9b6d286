// SPDX-License-Identifier: Apache-2.0
//! The tests that object_store has for its implementations. docs/internals/suites.md says which do not apply.
#[path = "../../curvine/tests/common/mod.rs"]
mod common;

use curvine_object_store::CurvineStore;
use object_store::{Error, integration};

macro_rules! suite {
    ($store:ident: $($name:ident($($argument:expr),*) $(=> $result:pat)?,)*) => {$(
        #[tokio::test]
        async fn $name() {
            let $store = &CurvineStore::new(curvine::Client::connect().await.unwrap(), &common::home()).unwrap();
            let _result = integration::$name($($argument),*).await;
            $(std::assert_matches!(_result, $result);)?
        }
    )*};
}

suite! { store:
    put_get_delete_list(store),
    put_get_attributes(store),
    get_opts(store),
    put_opts(store, true),
    stream_get(store),
    list_uses_directories_correctly(store),
    list_with_delimiter(store),
    get_nonexistent_object(store, None) => Err(Error::NotFound { .. }),
    rename_and_copy(store),
    copy_if_not_exists(store),
    copy_rename_nonexistent_object(store),
    multipart_race_condition(store, true),
    multipart_out_of_order(store),
    list_paginated(store, store),
    list_with_offset_exclusivity(store),
}
