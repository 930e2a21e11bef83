//! Parses a binary log file from standard input with `mysql_common`, and prints its rows.

use std::io;

use mysql_common::binlog::BinlogFile;
use mysql_common::binlog::consts::BinlogVersion;
use mysql_common::binlog::events::EventData;

fn main() -> io::Result<()> {
    let mut file = BinlogFile::new(BinlogVersion::Version4, io::stdin().lock())?;
    while let Some(event) = file.next().transpose()? {
        if let EventData::RowsEvent(rows) = event.read_data()?.expect("the event type is known") {
            let table = file.reader().get_tme(rows.table_id()).expect("a table map precedes the rows");
            for row in rows.rows(table) {
                println!("{} {:?}", table.table_name(), row?);
            }
        }
    }
    Ok(())
}
