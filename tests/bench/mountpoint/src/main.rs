//! Mounts the bucket "bucket" with the library of Mountpoint for Amazon S3, until it is unmounted.
//!
//!     mountpoint-bench ENDPOINT DIRECTORY [CACHE]
//!
//! No registry has the program mount-s3. The library's example mount_from_config cannot write, and takes the names from a manifest.
//! So this program joins the same parts, with the library's defaults. With CACHE, it keeps data in that directory, and names for a minute.
use std::time::Duration;

use anyhow::{Result, bail};
use mountpoint_s3_client::{config::AddressingStyle, user_agent::UserAgent};
use mountpoint_s3_fs::data_cache::{DataCacheConfig, DiskDataCacheConfig};
use mountpoint_s3_fs::fs::{CacheConfig, TimeToLive};
use mountpoint_s3_fs::fuse::config::{FuseSessionConfig, MountPoint};
use mountpoint_s3_fs::memory::{CandidateSize, PagedPool};
use mountpoint_s3_fs::s3::config::{ClientConfig, PartConfig, Region, TargetThroughputSetting};
use mountpoint_s3_fs::s3::{Bucket, S3Path};
use mountpoint_s3_fs::{
    MountpointConfig, Runtime, S3FilesystemConfig, Superblock, SuperblockConfig,
};

const PART_BYTES: usize = 8 << 20;
const CACHE_BLOCK_BYTES: usize = 1 << 20;
const MEMORY_BYTES: usize = 8 << 30;
const THREADS: usize = 16;

fn client_config(endpoint: &str) -> ClientConfig {
    ClientConfig {
        region: Region::new_user_specified("us-east-1".into()),
        endpoint_url: Some(endpoint.into()),
        addressing_style: AddressingStyle::Path,
        throughput_target: TargetThroughputSetting::Default,
        part_config: PartConfig::with_part_size(PART_BYTES),
        user_agent: UserAgent::new(None),
        auth_config: Default::default(),
        dual_stack: false,
        transfer_acceleration: false,
        requester_pays: false,
        expected_bucket_owner: None,
        bind: None,
        tls_config: None,
    }
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (endpoint, directory, cache) = match arguments.as_slice() {
        [endpoint, directory] => (endpoint, directory, None),
        [endpoint, directory, cache] => (endpoint, directory, Some(cache)),
        _ => bail!("usage: mountpoint-bench ENDPOINT DIRECTORY [CACHE]"),
    };
    let mut files = S3FilesystemConfig::default();
    let mut data = DataCacheConfig::default();
    if let Some(cache) = cache {
        files.cache_config = CacheConfig::new(TimeToLive::Duration(Duration::from_secs(60)));
        data.disk_cache_config = Some(DiskDataCacheConfig {
            cache_directory: cache.into(),
            block_size: CACHE_BLOCK_BYTES as u64,
            limit: Default::default(),
        });
    }
    let pool = PagedPool::config()
        .with_candidate_sizes([CACHE_BLOCK_BYTES, PART_BYTES].map(CandidateSize::new))
        .with_memory_limit(MEMORY_BYTES)
        .build();
    let client = client_config(endpoint).create_client(pool.clone(), None)?;
    let runtime = Runtime::new(client.event_loop_group());
    let names = Superblock::new(
        client.clone(),
        S3Path::new(Bucket::new("bucket")?, Default::default()),
        SuperblockConfig {
            cache_config: files.cache_config.clone(),
            s3_personality: files.s3_personality,
        },
    );
    let session = FuseSessionConfig::new(MountPoint::new(directory)?, Default::default(), THREADS)?;
    MountpointConfig::new(session, files, data)?
        .create_fuse_session(names, client, runtime, pool)?
        .join()
}
