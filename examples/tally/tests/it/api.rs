//! A client of the HTTP API.

use std::time::Duration;

use tally::{Totals, Vote};

pub struct Api(reqwest::Client);

impl Api {
    pub fn new() -> reqwest::Result<Self> {
        reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(5)).build().map(Self)
    }

    pub async fn cast(&self, server: &str, vote: &Vote) -> reqwest::Result<()> {
        self.0.post(format!("http://{server}/votes")).json(vote).send().await?.error_for_status()?;
        Ok(())
    }

    pub async fn totals(&self, server: &str) -> reqwest::Result<Totals> {
        self.0.get(format!("http://{server}/totals")).send().await?.error_for_status()?.json().await
    }
}
