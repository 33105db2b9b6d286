// SPDX-License-Identifier: Apache-2.0
//! Turns CSV files with one column of numbers into Parquet, then sums the numbers from the Parquet files.
//!
//!     cargo run -- cv:///data/ cv:///results/table/
use std::sync::Arc;

use curvine_object_store::{CurvineStore, curvine::Client};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::dataframe::DataFrameWriteOptions;
use datafusion::functions_aggregate::expr_fn::{count, sum};
use datafusion::prelude::*;
use url::Url;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, input, output] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: datafusion-example CSV-DIRECTORY PARQUET-DIRECTORY".into());
    };
    let store = CurvineStore::new(Client::connect().await?, "/")?;
    let context = SessionContext::new();
    context.register_object_store(&Url::parse("cv://")?, Arc::new(store));

    let schema = Schema::new(vec![Field::new("n", DataType::Int64, false)]);
    let numbers = context.read_csv(input, CsvReadOptions::new().has_header(false).schema(&schema)).await?;
    numbers.write_parquet(output, DataFrameWriteOptions::new(), None).await?;

    let table = context.read_parquet(output, ParquetReadOptions::default()).await?;
    table.aggregate(vec![], vec![count(col("n")).alias("count"), sum(col("n")).alias("sum")])?.show().await?;
    Ok(())
}
