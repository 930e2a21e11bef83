//! Query events, which carry DDL with the settings that it depends on.

use bytes::{Buf, BufMut};
use node_sql_types::collation::Collation;
use node_sql_types::sql_mode::SqlMode;

use crate::Origin;
use crate::event::{EventType, StoredEvent};

/// The event's flag that tells `mysqlbinlog` not to print USE.
pub(crate) const SUPPRESS_USE: u8 = 8;
const NO_FOREIGN_KEY_CHECKS: u32 = 1 << 26;

// The codes of status variables.
const FLAGS: u8 = 0;
const SQL_MODE: u8 = 1;
const AUTO_INCREMENT: u8 = 3;
const CHARSETS: u8 = 4;
const TIME_ZONE: u8 = 5;
const CATALOG: u8 = 6;
const LOCALE: u8 = 7;
const DATABASE_COLLATION: u8 = 8;
const UPDATED_TABLES: u8 = 9;
const INVOKER: u8 = 11;
const UPDATED_DATABASES: u8 = 12;
const MICROSECONDS: u8 = 13;
const EXPLICIT_TIMESTAMP_DEFAULTS: u8 = 16;
const DDL_XID: u8 = 17;
const UTF8MB4_COLLATION: u8 = 18;
const REQUIRES_PRIMARY_KEY: u8 = 19;
/// The count of updated databases that makes a replica apply the statement alone.
const ANY_DATABASE: u8 = 254;
/// The values of `lc_time_names`, in the order of their numbers.
const LOCALES: &str = "\
    en_US en_GB ja_JP sv_SE de_DE fr_FR ar_AE ar_BH ar_JO ar_SA ar_SY be_BY bg_BG ca_ES cs_CZ da_DK de_AT \
    es_ES et_EE eu_ES fi_FI fo_FO gl_ES gu_IN he_IL hi_IN hr_HR hu_HU id_ID is_IS it_CH ko_KR lt_LT lv_LV \
    mk_MK mn_MN ms_MY nb_NO nl_NL pl_PL pt_BR pt_PT ro_RO ru_RU ru_UA sk_SK sl_SI sq_AL sr_RS ta_IN te_IN \
    th_TH tr_TR uk_UA ur_PK vi_VN zh_CN zh_TW ar_DZ ar_EG ar_IN ar_IQ ar_KW ar_LB ar_LY ar_MA ar_OM ar_QA \
    ar_SD ar_TN ar_YE de_BE de_CH de_LU en_AU en_CA en_IN en_NZ en_PH en_ZA en_ZW es_AR es_BO es_CL es_CO \
    es_CR es_DO es_EC es_GT es_HN es_MX es_NI es_PA es_PE es_PR es_PY es_SV es_US es_UY es_VE fr_BE fr_CA \
    fr_CH fr_LU it_IT nl_BE no_NO sv_FI zh_HK el_GR rm_CH";

/// The settings in the status variables of a source's event. `None` means that the event has no such variable.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StatementSettings {
    pub checks_foreign_keys: Option<bool>,
    pub sql_mode: Option<SqlMode>,
    /// The IDs of the client's, the connection's and the server's collation.
    pub collations: Option<[u16; 3]>,
    /// The ID of `default_collation_for_utf8mb4`.
    pub utf8mb4_collation: Option<u16>,
    pub time_zone: Option<String>,
    pub locale: Option<&'static str>,
    pub invoker: Option<[String; 2]>,
    /// The fraction of the statement's start time.
    pub micros: u64,
    pub has_explicit_timestamp_defaults: Option<bool>,
    /// Whether `auto_increment_increment` or `auto_increment_offset` differs from 1.
    pub has_auto_increment_step: bool,
}

impl StatementSettings {
    /// Returns `None` if the variables are cut short. `mysql_common` misreads the microseconds and [`ANY_DATABASE`].
    pub fn decode(mut status: &[u8]) -> Option<Self> {
        let text = |status: &mut &[u8]| {
            let length = status.try_get_u8().ok()?.into();
            Some(String::from_utf8_lossy(status.split_off(..length)?).into_owned())
        };
        let mut settings = Self::default();
        while let Ok(code) = status.try_get_u8() {
            match code {
                FLAGS => {
                    settings.checks_foreign_keys =
                        Some(status.try_get_u32_le().ok()? & NO_FOREIGN_KEY_CHECKS == 0)
                }
                SQL_MODE => settings.sql_mode = Some(SqlMode::from_mysql_bits(status.try_get_u64_le().ok()?)),
                CHARSETS => {
                    let mut id = || status.try_get_u16_le().ok();
                    settings.collations = Some([id()?, id()?, id()?]);
                }
                TIME_ZONE => settings.time_zone = Some(text(&mut status)?).filter(|zone| !zone.is_empty()),
                LOCALE => {
                    settings.locale = Some(LOCALES.split(' ').nth(status.try_get_u16_le().ok()?.into())?)
                }
                INVOKER => settings.invoker = Some([text(&mut status)?, text(&mut status)?]),
                MICROSECONDS => settings.micros = status.try_get_uint_le(3).ok()?,
                EXPLICIT_TIMESTAMP_DEFAULTS => {
                    settings.has_explicit_timestamp_defaults = Some(status.try_get_u8().ok()? != 0)
                }
                UPDATED_DATABASES => {
                    for _ in 0..status.try_get_u8().ok()? % ANY_DATABASE {
                        while status.try_get_u8().ok()? != 0 {}
                    }
                }
                CATALOG => _ = text(&mut status)?,
                AUTO_INCREMENT => settings.has_auto_increment_step = status.split_off(..4)? != [1, 0, 1, 0],
                UTF8MB4_COLLATION => settings.utf8mb4_collation = Some(status.try_get_u16_le().ok()?),
                DATABASE_COLLATION => _ = status.try_get_u16().ok()?,
                UPDATED_TABLES | DDL_XID => _ = status.try_get_u64().ok()?,
                // The variables are sorted, and no later one matters.
                _ => break,
            }
        }
        Some(settings)
    }
}

#[derive(Clone, Debug, Default)]
pub struct QueryEvent {
    /// The statement in the character set of `client_collation`, apart from its binary strings.
    pub text: Vec<u8>,
    pub database: String,
    /// Whether the statement creates, alters or drops `database` instead of running in it.
    pub defines_database: bool,
    pub sql_mode: SqlMode,
    pub client_collation: Collation,
    pub connection_collation: Collation,
    pub server_collation: Collation,
    pub time_zone: String,
    /// The value of `lc_time_names`.
    pub locale: String,
    /// The user and host of CURRENT_USER().
    pub invoker: [String; 2],
    pub checks_foreign_keys: bool,
    pub has_explicit_timestamp_defaults: bool,
}

impl QueryEvent {
    pub(crate) fn to_stored(&self, origin: Origin) -> Vec<u8> {
        let utf8mb4 = Collation::default().info().id;
        let put_text =
            |out: &mut Vec<u8>, text: &str| out.extend([text.len() as u8].iter().chain(text.as_bytes()));
        let mut status = vec![FLAGS];
        status.put_u32_le(if self.checks_foreign_keys { 0 } else { NO_FOREIGN_KEY_CHECKS });
        status.push(SQL_MODE);
        status.put_u64_le(self.sql_mode.mysql_bits());
        status.push(CHARSETS);
        for collation in [self.client_collation, self.connection_collation, self.server_collation] {
            status.put_u16_le(collation.info().id);
        }
        status.push(TIME_ZONE);
        put_text(&mut status, &self.time_zone);
        if let Some(number @ 1..) = LOCALES.split(' ').position(|name| name == self.locale) {
            status.push(LOCALE);
            status.put_u16_le(number as u16);
        }
        status.push(INVOKER);
        self.invoker.iter().for_each(|part| put_text(&mut status, part));
        status.extend([UPDATED_DATABASES, ANY_DATABASE, MICROSECONDS]);
        status.put_uint_le(origin.micros % 1_000_000, 3);
        status.extend([
            EXPLICIT_TIMESTAMP_DEFAULTS,
            self.has_explicit_timestamp_defaults.into(),
            UTF8MB4_COLLATION,
        ]);
        status.put_u16_le(utf8mb4);
        // The statement has already passed the source's check.
        status.extend([REQUIRES_PRIMARY_KEY, 0]);

        let body = query_body(origin, &status, &self.database, &self.text);
        let flags = if self.defines_database { SUPPRESS_USE } else { 0 };
        let mut stored = Vec::new();
        StoredEvent { kind: EventType::QUERY, flags, body: &body }.store(&mut stored);
        stored
    }
}

pub(crate) fn query_body(origin: Origin, status: &[u8], database: &str, text: &[u8]) -> Vec<u8> {
    let (duration, error_code) = (0, 0);
    let mut body = Vec::new();
    body.put_u32_le(origin.connection);
    body.put_u32_le(duration);
    body.push(database.len() as u8);
    body.put_u16_le(error_code);
    body.put_u16_le(status.len() as u16);
    [&body, status, database.as_bytes(), &[0], text].concat()
}
